package status

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
)

// Object identifies the subject of a finding.
type Object struct{ Kind, ID string }

// Object returns the subject of f.
func (f Finding) Object() Object { return Object{f.Kind, f.ID} }

// Diagnosis is the present state of a cluster, from which events are made. Unlike GET /health, it omits the failures of
// the last minutes once the clients are served again, and includes hidden findings. The zero value has no findings.
type Diagnosis struct {
	Findings []Finding // most severe first
	// Changes is the next time at which the findings change although nothing happens, or zero.
	Changes time.Time

	entrances map[string][]Object // the routes and streams of each pool
	failing   map[Object]Failure  // by route or stream
	explained map[Object][]*Code
}

// Failure describes a route or stream whose clients are not served.
type Failure struct {
	Entrance Object
	Level    string
	Stale    bool // see Finding.Stale
}

// Diagnose returns the present state of the cluster that f describes.
func Diagnose(f Facts) Diagnosis {
	d := Diagnosis{
		Findings: f.withoutPastFailures().findings(), Changes: f.nextCertificateChange(),
		entrances: map[string][]Object{}, failing: map[Object]Failure{}, explained: map[Object][]*Code{},
	}
	for _, p := range f.Pools {
		d.entrances[p.ID] = p.entrances()
	}
	for _, o := range d.Findings {
		code := CodeNamed(o.Code)
		d.explained[o.Object()] = append(d.explained[o.Object()], code.Explains...)
		switch {
		case code.Role == Outage && o.Level != api.LevelNote:
			for _, e := range d.entrances[o.ID] {
				d.addFailure(Failure{Entrance: e, Level: api.LevelCritical})
			}
		case code.Role == Symptom && o.Kind != "pool" && o.Kind != "backend":
			d.addFailure(Failure{Entrance: o.Object(), Level: o.Level, Stale: o.Stale})
		}
	}
	d.markUndone(f.Now)
	return d
}

// addFailure records f, unless its entrance has a recent failure that is at least as severe.
func (d Diagnosis) addFailure(f Failure) {
	known, ok := d.failing[f.Entrance]
	if !ok || known.Stale || Rank(f.Level) < Rank(known.Level) {
		d.failing[f.Entrance] = f
	}
}

// Explained reports whether another finding about o replaces one with the given code.
func (d Diagnosis) Explained(code *Code, o Object) bool { return slices.Contains(d.explained[o], code) }

// Entrances returns the routes and streams that lead to o. If o is a backend, pool is its pool.
func (d Diagnosis) Entrances(o Object, pool string) []Object {
	switch o.Kind {
	case "pool":
		return d.entrances[o.ID]
	case "backend":
		return d.entrances[pool]
	}
	return []Object{o}
}

// Failures returns those of the routes and streams whose clients are not served.
func (d Diagnosis) Failures(entrances []Object) (out []Failure) {
	for _, e := range entrances {
		if f, ok := d.failing[e]; ok {
			out = append(out, f)
		}
	}
	return out
}

// withoutPastFailures returns a copy of f in which the traffic that has recovered has no failures.
func (f Facts) withoutPastFailures() Facts {
	f.Routes = presentTraffic(f.Routes)
	f.StreamTraffic = presentTraffic(f.StreamTraffic)
	f.Pools = slices.Clone(f.Pools)
	for i, p := range f.Pools {
		f.Pools[i].Traffic = p.Traffic.present()
		if len(p.BackendTraffic) > 0 {
			f.Pools[i].BackendTraffic = presentTraffic(p.BackendTraffic)
		}
	}
	return f
}

// presentTraffic applies [Traffic.present] to each object. It copies all only if that changes any, because it can be large.
func presentTraffic(all map[string]Traffic) map[string]Traffic {
	changed := map[string]Traffic{}
	for id, t := range all {
		if now := t.present(); now != t {
			changed[id] = now
		}
	}
	if len(changed) == 0 {
		return all
	}
	out := maps.Clone(all)
	maps.Copy(out, changed)
	return out
}
