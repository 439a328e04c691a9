package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/manifest"
)

// keysFlag adds --set, which takes the keys of a file of sites.
func keysFlag(cmd *cobra.Command) {
	cmd.Flags().StringArray("set", nil, "any key of a file of sites as `KEY=VALUE`, such as retries=1 or queue.timeout=5s; the value is YAML, and null resets the key; repeatable")
	_ = cmd.Flags().SetAnnotation("set", commonFlags, []string{"true"}) // cannot fail: the flag is registered
}

// siteKeys returns the entry that the --set flags describe. It is absent if there are none.
func (a *app) siteKeys(cmd *cobra.Command) (entry jsontree.Value, _ error) {
	args, err := cmd.Flags().GetStringArray("set")
	if err != nil {
		return entry, err
	}
	for _, arg := range args {
		key, text, _ := strings.Cut(arg, "=")
		if key == "" || strings.TrimSpace(text) == "" || strings.ContainsAny(text, "\r\n") {
			return entry, usagef("--set %s needs a value on one line, as in retries=1; to reset a key, write KEY=null", key)
		}
		if strings.Contains(" "+text, " #") && strings.IndexAny(text, `"'[{`) != 0 {
			return entry, usagef("the value of --set %s has a #, which starts a comment in YAML; enclose the value in double quotes", key)
		}
		one, err := a.readSiteKey(key, text)
		if err != nil {
			return entry, err
		}
		if !entry.Overlay(one).Equal(one.Overlay(entry)) {
			return entry, usagef("--set gives %s twice; write a list as [a, b]", key)
		}
		entry = entry.Overlay(one)
	}
	return entry, nil
}

// readSiteKey reads a value as a file would. Dots separate the levels of the key.
func (a *app) readSiteKey(key, text string) (jsontree.Value, error) {
	var file strings.Builder
	for depth, name := range strings.Split("sites.site."+key, ".") {
		fmt.Fprintf(&file, "\n%*s%q: ", depth, "", name)
	}
	source := manifest.Source{Name: "--set", Text: file.String() + text, Inputs: a.inputsOf("-")}
	m, err := manifest.Read([]manifest.Source{source}, manifest.Schema{"sites": reflect.MapOf(reflect.TypeFor[string](), site.EntryType())})
	if err != nil {
		return jsontree.Value{}, usagef("the value of --set %s must be YAML, as in a file: %v", key, err)
	}
	for _, text := range m.Warnings() {
		a.notef("warning: %s", sanitize(text))
	}
	a.hiddenHeaders = append(a.hiddenHeaders, m.FilledHeaders()...)
	expandShorthands(m.Sections(), a.resources())
	body, err := m.JSON()
	return jsontree.Parse(body).Get("sites", "site"), err
}

// keyError formats an error about the value at a JSON pointer within the entry.
func keyError(pointer, message string) string {
	if pointer == "" {
		return "--set is not supported by this node's version (" + message + "); upgrade the nodes"
	}
	if forms, err := document.ReadForms(); err == nil && strings.HasPrefix(message, "unknown field") { // the error stands without advice
		inFile := "/sites/site" + pointer
		if advice := forms.Translate(inFile); advice != "" {
			message = "unknown key; " + advice
		} else {
			message += adviceForUnknown(api.FieldError{Message: message}, inFile, forms)
		}
	}
	return "--set " + strings.ReplaceAll(pointer[1:], "/", ".") + ": " + message
}
