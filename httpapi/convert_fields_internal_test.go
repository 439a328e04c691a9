package httpapi

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestResponseFrom(t *testing.T) {
	t.Parallel()
	type stored struct {
		Password, Key string
		Wait, Unused  state.Duration
		On, Off       []state.RetryOn
	}
	type response struct {
		Key     string `json:",omitempty" secret:"true"`
		Wait    string
		Unused  string `json:",omitempty"`
		On, Off []string
	}
	in := stored{Password: "secret", Key: "secret", Wait: state.Duration(time.Second), On: []state.RetryOn{"reset"}}
	got, err := json.Marshal(responseFrom[response, stored]()(&in))
	if want := `{"Wait":"1s","On":["reset"],"Off":[]}`; err != nil || string(got) != want {
		t.Errorf("the response is %s, %v, want %s", got, err, want)
	}
}
