// Package b3import turns what b3scalectl prints into our configuration. [Parse] reads objects, and [Existing] makes the bodies of
// requests of them. lbctl and the dashboard send those; nothing here asks a node or reads a file.
package b3import

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// Object is a backend, a frontend or a recording as b3scale's API shows it.
type Object struct {
	ID  string `json:"id"`
	BBB struct {
		Host   string `json:"host"`
		Key    string `json:"key"`
		Secret string `json:"secret"`
	} `json:"bbb"`
	AdminState string   `json:"admin_state"`
	LoadFactor float64  `json:"load_factor"`
	AgentRef   *string  `json:"agent_ref"`
	Active     *bool    `json:"active"`
	AccountRef *string  `json:"account_ref"`
	Settings   settings `json:"settings"`

	Recording  *recording `json:"recording"`
	FrontendID string     `json:"frontend_id"` // of a recording

	File string `json:"-"` // for messages; the caller sets it
}

// Name is what b3scale's operator calls it.
func (o Object) Name() string {
	if o.BBB.Key != "" {
		return fmt.Sprintf("frontend %q", o.BBB.Key)
	}
	return "backend " + o.BBB.Host
}

type settings struct {
	Tags                []string             `json:"tags"`
	RequiredTags        []string             `json:"required_tags"`
	DefaultPresentation *api.Presentation    `json:"default_presentation"`
	AttendeesLimit      *struct{ Limit int } `json:"attendees_limit"`
	CreateDefault       map[string]string    `json:"create_default_params"`
	CreateOverride      map[string]string    `json:"create_override_params"`
	JoinDefault         map[string]string    `json:"join_default_params"`
	JoinOverride        map[string]string    `json:"join_override_params"`
	Recordings          *struct {
		Visibility *string `json:"visibility_override"`
	} `json:"recordings"`
}

var errNoList = errors.New("there is no JSON list of b3scale's objects: is it the output of `b3scalectl show --json backends` or `... frontends`, or of its API?")

// Parse reads what b3scalectl printed, of one call or of several in one text. It says on standard output which
// settings it uses; that is skipped.
func Parse(text string) ([]Object, error) {
	start := strings.IndexByte(text, '[')
	if start < 0 {
		return nil, errNoList
	}
	var out []Object
	for rest := text[start:]; rest != ""; {
		var list []Object
		d := json.NewDecoder(strings.NewReader(rest))
		err := d.Decode(&list)
		if errors.As(err, new(*json.UnmarshalTypeError)) { // such as the tags in what a b3scalectl prints that knows no --json
			return nil, fmt.Errorf("%w (%w)", errNoList, err)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, list...)
		_, rest, _ = strings.Cut("\n"+strings.TrimSpace(rest[d.InputOffset():]), "\n[")
		if rest != "" {
			rest = "[" + rest
		}
	}
	for i, o := range out {
		if o.Recording == nil && (o.BBB.Host == "") == (o.BBB.Key == "") {
			return nil, fmt.Errorf("object %d (%s) is no backend, frontend or recording of b3scale", i, o.ID)
		}
	}
	return out, nil
}
