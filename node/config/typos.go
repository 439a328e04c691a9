package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
)

const prefix = "LBNODE_"

// variable is the name of the option in the environment.
func (o option) variable() string {
	return prefix + strings.ToUpper(strings.ReplaceAll(o.name, "-", "_"))
}

// flagError says in our words that a flag does not exist, and which one was probably meant.
func flagError(err error, opts []option) error {
	name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return err
	}
	return fmt.Errorf("unknown flag --%s%s; see lbnode --help", name, suggest("--", name, opts))
}

// mistyped refuses a variable that is nearly one of ours: a node whose LBNODE_JOIN was misspelt would start a
// cluster of its own. Others may stand there. Kubernetes sets LBNODE_SERVICE_HOST, LBNODE_CLUSTER_PORT and the like for
// services that are called so, and these are never meant for us. Of the rest the log tells.
func (c *Config) mistyped(env map[string]string, opts []option) error {
	known := map[string]bool{prefix + "CONFIG": true}
	for _, o := range opts {
		known[o.variable()] = true
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(env)) {
		rest, ours := strings.CutPrefix(name, prefix)
		if !ours || known[name] || strings.Contains(name, "_PORT") || strings.Contains(name, "_SERVICE_") {
			continue
		}
		if best := nearest(rest, opts); best.name != "" {
			errs = append(errs, fmt.Errorf("%s is no setting; did you mean %s?", name, best.variable()))
			continue
		}
		hint := "lbnode --help lists them"
		if i := slices.IndexFunc(opts, func(o option) bool { return strings.HasPrefix(o.variable(), name+"_") }); i >= 0 {
			hint = fmt.Sprintf("did you mean %s?", opts[i].variable())
		}
		c.warnf("%s is no setting, and is ignored; %s", name, hint)
	}
	return errors.Join(errs...)
}

// suggest names the option that was probably meant, if there is one near.
func suggest(dashes, name string, opts []option) string {
	if best := nearest(name, opts); best.name != "" {
		return fmt.Sprintf("; did you mean %s%s?", dashes, best.name)
	}
	return ""
}

func nearest(name string, opts []option) option {
	names := []string{"config"}
	for _, o := range opts {
		names = append(names, o.name)
	}
	return option{name: strictjson.Nearest(name, names)}
}
