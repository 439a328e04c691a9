package main

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

func TestDescribeSource_namesHolder(t *testing.T) {
	var out strings.Builder
	a := &app{stdout: &printer{Writer: &out}, now: func() time.Time { return epoch }}
	describeSource(a, api.Source{Writers: []api.Writer{{Name: "lbkube", Holder: "pod-1", Renewed: epoch}}})
	if want := "lbkube (pod-1), last seen"; !strings.Contains(out.String(), want) {
		t.Errorf("the output does not contain %q:\n%s", want, &out)
	}
}
