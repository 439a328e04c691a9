package config

import (
	"strings"
	"testing"
)

func TestTraces_URL(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[string]string{
		"http://collector:4318": "http://collector:4318/v1/traces", "https://collector/": "https://collector/v1/traces",
		"https://collector/otlp/traces": "https://collector/otlp/traces", "collector:4318": "such as http://", "http://:4318": "such as http://",
		"https://me:secret@collector": "--trace-headers-file", "http://collector:65536": "1 to 65535", "http://collector:0": "1 to 65535",
	} {
		got, err := Traces{Endpoint: endpoint}.URL()
		if err == nil && got != want || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("URL of %q = %q, %v; want %q", endpoint, got, err, want)
		}
	}
}

func TestShare(t *testing.T) {
	t.Parallel()
	for text, valid := range map[string]bool{"0": true, "0.25": true, "1": true, "10": false, "-1": false, "NaN": false, "1%": false} {
		if err := share("s", "", new(float64)).set([]string{text}); (err == nil) != valid {
			t.Errorf("%q: error = %v", text, err)
		}
	}
}
