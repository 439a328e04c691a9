package site

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Entry is a site in a file. Its [Path] applies to /, except that the guards go to the frontend.
type Entry struct {
	ID      Value[string]   `json:"id,omitempty"`
	Aliases Value[[]string] `json:"aliases,omitempty"`
	Issuer  Value[string]   `json:"issuer,omitempty"`
	Entrance
	Path
	Paths Value[map[string]Path] `json:"paths,omitempty"`
}

// Path is a path of a site in a file.
type Path struct {
	Backends Value[[]api.BackendInput] `json:"backends,omitempty"`
	PoolSettings
	Target
	Guards
	Login Value[api.Login] `json:"login,omitempty"` // short for auth.login
	Settings
}

// Entrance holds the fields that only a site's frontend has.
type Entrance struct {
	HTTPS      Value[api.HTTPSInput]      `json:"https,omitempty"`
	ClientAuth Value[api.ClientAuthInput] `json:"client_auth,omitempty"`

	RequiredTags Value[[]string] `json:"required_tags,omitempty"`
}

// Guards holds the fields of a site's frontend or of a path's route.
type Guards struct {
	Access      Value[api.AccessInput]      `json:"access,omitempty"`
	Auth        Value[api.AuthInput]        `json:"auth,omitempty"`
	RateLimit   Value[api.RateLimitInput]   `json:"rate_limit,omitempty"`
	ErrorPages  Value[api.ErrorPagesInput]  `json:"error_pages,omitempty"`
	Maintenance Value[api.MaintenanceInput] `json:"maintenance,omitempty"`
}

// isPublic reports whether auth has nothing but none.
func (g Guards) isPublic() bool {
	auth := membersOf(g.Auth)
	return len(auth) == 1 && string(auth["none"]) == "true"
}

// Target holds the fields of a route that replace its own pool.
type Target struct {
	Redirect    Value[api.RedirectInput] `json:"redirect,omitempty"`
	Respond     Value[api.RespondInput]  `json:"respond,omitempty"`
	Files       Value[api.FilesInput]    `json:"files,omitempty"`
	Split       Value[[]api.Share]       `json:"split,omitempty"`
	BackendPool Value[string]            `json:"backend_pool,omitempty"`
}

// Settings holds the other fields of a route.
type Settings struct {
	Timeouts        Value[api.TimeoutsInput]  `json:"timeouts,omitempty"`
	Retries         Value[int]                `json:"retries,omitempty"`
	RequestHeaders  Value[api.HeaderOpsInput] `json:"request_headers,omitempty"`
	ResponseHeaders Value[api.HeaderOpsInput] `json:"response_headers,omitempty"`
	Compress        Value[api.CompressInput]  `json:"compress,omitempty"`
	MaxBody         Value[int64]              `json:"max_body,omitempty"`
	CORS            Value[api.CORSInput]      `json:"cors,omitempty"`
	OmitVia         Value[bool]               `json:"omit_via,omitempty"`
	Rewrite         Value[api.RewriteInput]   `json:"rewrite,omitempty"`
	SplitBy         Value[string]             `json:"split_by,omitempty"`
	Mirror          Value[api.MirrorInput]    `json:"mirror,omitempty"`
	Listeners       Value[[]string]           `json:"listeners,omitempty"`
	Priority        Value[int]                `json:"priority,omitempty"`
}

// PoolSettings holds the fields of the pool of a site or a path.
type PoolSettings struct {
	Algorithm      Value[string]               `json:"algorithm,omitempty"`
	Hash           Value[api.HashKey]          `json:"hash,omitempty"`
	Protocol       Value[string]               `json:"protocol,omitempty"`
	Health         Value[api.HealthCheckInput] `json:"health,omitempty"`
	Sticky         Value[api.StickyInput]      `json:"sticky,omitempty"`
	TLS            Value[api.BackendTLS]       `json:"tls,omitempty"`
	Initial        Value[string]               `json:"initial,omitempty"`
	OnEmpty        Value[string]               `json:"on_empty,omitempty"`
	SlowStart      Value[string]               `json:"slow_start,omitempty"`
	MaxConnections Value[int]                  `json:"max_connections,omitempty"`
	Queue          Value[api.QueueInput]       `json:"queue,omitempty"`
	Retry          Value[api.RetryInput]       `json:"retry,omitempty"`
	Outlier        Value[api.OutlierInput]     `json:"outlier,omitempty"`
	KeepAlive      Value[api.KeepAliveInput]   `json:"keep_alive,omitempty"`
	ProxyProtocol  Value[string]               `json:"proxy_protocol,omitempty"`
	Fallback       Value[string]               `json:"fallback,omitempty"`
	Discover       Value[api.Discover]         `json:"discover,omitempty"`
	Answers        Value[string]               `json:"answers,omitempty"`
	RequestBuffer  Value[api.RequestBuffer]    `json:"request_buffer,omitempty"`
	CloseOnDown    Value[bool]                 `json:"close_on_down,omitempty"`
	ExpectedUp     Value[int]                  `json:"expected_up,omitempty"`

	OverloadProtection Value[string] `json:"overload_protection,omitempty"`
}

// given reports whether any field replaces the pool.
func (t Target) given() bool {
	return t.Redirect.given() || t.Respond.given() || t.Files.given() || t.Split.given() || t.BackendPool.given()
}

// The objects, and the merge patches, that plans write.
type (
	frontendObject struct {
		Hosts    []string `json:"hosts"`
		MainHost string   `json:"main_host,omitempty"`
		Entrance
		Guards
	}
	routeObject struct {
		Site      string      `json:"site,omitempty"`
		Match     matchObject `json:"match,omitzero"`
		Overrides []string    `json:"overrides,omitempty"`
		Target
		Guards
		Settings
	}
	matchObject struct {
		Host  Value[string] `json:"host,omitempty"`
		Hosts []string      `json:"hosts,omitempty"`
		Path  string        `json:"path,omitempty"`
	}
	poolObject struct {
		Initial   state.Initial   `json:"initial,omitempty"`
		Algorithm state.Algorithm `json:"algorithm,omitempty"`
		Health    *healthObject   `json:"health,omitempty"`

		OverloadProtection state.OverloadProtection `json:"overload_protection,omitempty"`
	}
	healthObject struct {
		Site     string  `json:"site"`
		Statuses *string `json:"statuses,omitempty"`
	}
	certificateObject struct {
		Names   []string `json:"names"`
		Issuers []string `json:"issuers,omitempty"`
	}
	backendObject struct {
		Address    string           `json:"address,omitempty"`
		Pool       string           `json:"pool,omitempty"`
		AdminState state.AdminState `json:"admin_state,omitempty"`
	}
)

// redirectToHTTPS is the https field of a site with HTTPS.
const redirectToHTTPS = `{"redirect":true}`

// matchHosts returns the match of a route that lists its hosts.
func matchHosts(hosts []string) matchObject {
	if len(hosts) == 1 {
		return matchObject{Host: encode(hosts[0])}
	}
	return matchObject{Hosts: hosts}
}

// hostsPatch returns the merge patch that replaces the hosts of a route.
func hostsPatch(hosts []string) json.RawMessage {
	return encode(routeObject{Match: matchObject{Host: []byte(null), Hosts: hosts}})
}

// FieldsOf returns the names of the fields that a site, or one of its paths, shares with objects of kind k.
func FieldsOf(k state.Kind, path bool) []string {
	switch {
	case k == state.KindPool:
		return namesOf[PoolSettings]()
	case k == state.KindRoute && path:
		return slices.Concat(namesOf[Target](), namesOf[Settings](), namesOf[Guards]())
	case k == state.KindRoute:
		return slices.Concat(namesOf[Target](), namesOf[Settings]())
	case k == state.KindFrontend && !path:
		return slices.Concat(namesOf[Guards](), namesOf[Entrance]())
	}
	return nil
}

func namesOf[T any]() (names []string) {
	for f := range reflect.TypeFor[T]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

// EntryType returns a struct type with the long forms of the fields of [Entry].
func EntryType() reflect.Type { return longForms(reflect.TypeFor[Entry]()) }

func longForms(t reflect.Type) reflect.Type {
	var out []reflect.StructField
	for _, f := range reflect.VisibleFields(t) {
		value, ok := reflect.Zero(f.Type).Interface().(interface{ longForm() reflect.Type })
		if !ok {
			continue
		}
		long := value.longForm()
		if long == reflect.TypeFor[map[string]Path]() {
			long = reflect.MapOf(long.Key(), longForms(long.Elem()))
		}
		out = append(out, reflect.StructField{Name: f.Name, Type: long, Tag: f.Tag})
	}
	return reflect.StructOf(out)
}
