package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/b3import"
	"github.com/lbnode/lbnode/client"
)

// importRecordings uploads each tenant's recordings and returns the combined counts.
func (a *app) importRecordings(ctx context.Context, m *b3Import) (sum api.RecordingsImported, _ error) {
	sum.Refused = []string{}
	tenants := m.have.ByTenant(m.objects, m.recordings)
	for _, key := range slices.Sorted(maps.Keys(tenants)) {
		all := tenants[key]
		id, known := m.have.Frontends[key]
		imported := slices.IndexFunc(m.objects, func(o b3import.Object) bool { return key != "" && o.BBB.Key == key })
		switch {
		case known:
		case imported < 0:
			sum.Refused = append(sum.Refused, fmt.Sprintf("%s: %s: there is no frontend %q; import the frontends too", all[0].File, count(len(all), "recording"), key))
			continue
		case m.dry:
			sum.Created += len(all)
			continue
		default:
			id = strings.ToLower(m.objects[imported].ID)
		}
		in := b3import.Recordings(id, all)
		in.Replace = m.replace
		resp, err := a.postImport(ctx, m, "/recordings/import", in)
		if err != nil {
			return sum, err
		}
		out, err := client.Decode[api.RecordingsImported](resp)
		if err != nil {
			return sum, err
		}
		sum.Created += out.Created
		sum.Updated += out.Updated
		sum.Unchanged += out.Unchanged
		sum.Withdrawn += out.Withdrawn
		sum.KeptHidden += out.KeptHidden
		for _, text := range out.Refused {
			sum.Refused = append(sum.Refused, all[0].File+": "+text)
		}
	}
	return sum, nil
}

// printImportedRecordings prints the result of importing recordings. It returns errUnchanged if nothing changed.
func (a *app) printImportedRecordings(m *b3Import, sum api.RecordingsImported) error {
	for _, text := range sum.Refused {
		a.notef("skipped: %s", sanitize(text))
	}
	if sum.KeptHidden > 0 {
		a.notef("kept the stricter visibility of %s; use --replace-recordings to apply b3scale's visibility", count(sum.KeptHidden, "recording"))
	}
	if a.output == formatJSON || a.output == formatYAML {
		body, err := json.Marshal(sum)
		if err == nil {
			err = a.emitDocument(body)
		}
		if err != nil {
			return err
		}
	} else {
		text := fmt.Sprintf("recordings: %d created, %d updated, %d unchanged", sum.Created, sum.Updated, sum.Unchanged)
		if sum.Withdrawn > 0 {
			text += fmt.Sprintf(", %d unpublished because b3scale no longer has them", sum.Withdrawn)
		}
		if m.dry {
			text += "; nothing was changed"
		}
		fmt.Fprintln(a.stdout, text)
	}
	switch {
	case sum.Created+sum.Updated+sum.Withdrawn > 0:
		return nil
	case sum.Unchanged == 0:
		return invalidError("no recordings could be imported")
	}
	return errUnchanged
}
