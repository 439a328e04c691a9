package config

import (
	"strings"
	"testing"
)

func TestWriteRedacted(t *testing.T) {
	t.Parallel()
	c := Default()
	c.Traces.Endpoint, c.RecordingsBucket = "https://canary:canary@collector:4318/canary?key=canary", "canary:canary@%"
	c.Traces.Headers = map[string]string{"Authorization": "canary"}
	var out strings.Builder
	if err := c.WriteRedacted(&out); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Contains(got, "canary") || !strings.Contains(got, "trace-endpoint: https://collector:4318/") || !strings.Contains(got, "api-addr: 127.0.0.1:9080\n") {
		t.Errorf("the settings are:\n%s", got)
	}
}
