package httpapi

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

var (
	userinfoPattern = regexp.MustCompile(`://[^/?#\s"]+@`)
	// bareUserinfoPattern matches "user:password@ in an error message about a URL without a scheme.
	bareUserinfoPattern = regexp.MustCompile(`"[^/?#\s":]*:[^/?#\s"]+@`)
	// plainFieldPattern matches the pointers of the fields that surround a notifier's URL.
	plainFieldPattern = regexp.MustCompile(`/(id|to/\d+|from|level)$`)
	quotedPathPattern = regexp.MustCompile(`(://[^/?#\s"]*[/?#])(?:[^"\\]|\\.)+`)
)

// hideMisplacedURL masks the path and query of a URL that was given for a field that takes none, because it may be a
// webhook's secret. message is the error about the field at pointer.
func hideMisplacedURL(pointer, message string) string {
	if !plainFieldPattern.MatchString(pointer) {
		return message
	}
	return quotedPathPattern.ReplaceAllString(message, "${1}"+document.HiddenUserinfo)
}

// hideUserinfo returns text with the credentials of every URL in it masked.
func hideUserinfo(text string) string {
	text = userinfoPattern.ReplaceAllLiteralString(text, "://"+document.HiddenUserinfo+"@")
	return bareUserinfoPattern.ReplaceAllStringFunc(text, func(match string) string {
		if strings.HasPrefix(match, `"mailto:`) {
			return match
		}
		return `"` + document.HiddenUserinfo + "@"
	})
}

// restoreUserinfo replaces masked credentials in the URLs of value with the stored credentials, so that a client can
// send a response back unchanged. value is an object or a patch.
func (c *call) restoreUserinfo(k state.Kind, id string, value json.RawMessage) (json.RawMessage, strictjson.Errors) {
	if !document.MayContain(value, document.HiddenUserinfo) {
		return value, nil
	}
	for _, f := range state.URLsWithUserinfo(state.GivenSpec(state.Op{Kind: k, Value: value})) {
		before, userinfo, after := state.CutUserinfo(*f.Text)
		if userinfo != document.HiddenUserinfo {
			continue
		}
		stored := document.StoredUserinfo(c.latestView().Get(k, id), f)
		if stored == "" {
			return value, strictjson.Errors{{
				Pointer: f.Pointer, Message: "no credentials are stored for this URL; replace " + document.HiddenUserinfo + " with the user name and password",
			}}
		}
		value = setText(value, strings.Split(f.Pointer[1:], "/"), before+stored+after)
	}
	return value, nil
}
