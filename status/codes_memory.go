package status

import "github.com/lbnode/lbnode/api"

// MemoryTight precedes [MemoryScarce] if the configuration is the cause.
var MemoryTight = declare(Code{
	Name: "memory_tight", Level: api.LevelWarning,
	Summary: "A node's configuration takes most of its [memory](../internals/scale.md#memory)",
})
