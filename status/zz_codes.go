package status

import "github.com/lbnode/lbnode/api"

var (
	MemoryTight = declare(Code{
		Name: "memory_tight", Level: api.LevelWarning,
		Summary: "A node's configuration takes most of its [memory](../internals/scale.md#memory)",
	})
)
