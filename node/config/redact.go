package config

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
)

// WriteRedacted writes the settings for a bug report, one per line. Secrets are in files, of which it writes only the
// paths. A URL may contain a secret anywhere, so it is cut down to its scheme and host.
func (c Config) WriteRedacted(w io.Writer) error {
	for _, o := range c.options() {
		values := slices.Clone(o.get())
		for i, v := range values {
			if u, err := url.Parse(v); o.arg == "URL" && v != "" {
				if values[i] = "(redacted)"; err == nil && u.Host != "" {
					values[i] = u.Scheme + "://" + u.Host + "/(redacted)"
				}
			}
		}
		if _, err := fmt.Fprintf(w, "%s: %s\n", o.name, strings.Join(values, ",")); err != nil {
			return err
		}
	}
	return nil
}
