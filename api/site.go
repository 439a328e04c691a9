package api

import "encoding/json"

// SiteInput is the body of POST and PATCH /sites/{site}. It changes only what it names, for a site or one of its paths.
type SiteInput struct {
	// The backends' addresses. Backends that are no longer listed are drained and removed. A path without backends uses
	// those of the enclosing path.
	Backends []string `json:"backends,omitempty" max:"256"`
	// A URL to redirect to, with status 308. A URL without a path keeps the request's path. The backends stay, and an
	// empty string returns to them. If the URL has another host of the same site, only the named host redirects, and it
	// becomes a site of its own.
	Redirect *string `json:"redirect,omitempty"`
	// The host that names the site. The previous main host stays as an alias.
	MainHost string `json:"main_host,omitempty"`
	// Hosts to add to the site.
	Aliases []string `json:"aliases,omitempty" max:"64"`
	// Hosts to remove from the site.
	RemoveAliases []string `json:"remove_aliases,omitempty" max:"64"`
	// Whether the site has a certificate and redirects HTTP to HTTPS. The default for a new site is true.
	HTTPS *bool `json:"https,omitempty"`
	// The ID of the certificate's issuer, as in POST /expose.
	Issuer string `json:"issuer,omitempty"`
	// Whether you accept the CA's terms of service. Required if the request creates an issuer for a public CA.
	AgreeTOS bool `json:"agree_tos,omitempty"`
	// The contact address for a public CA. It is used only if the request creates the issuer.
	Email string `json:"email,omitempty"`
	// A merge patch (RFC 7396) for the site's frontend. For a path, it may have access, auth, rate_limit, error_pages and
	// maintenance, which apply to the path's route.
	Frontend json.RawMessage `json:"frontend,omitempty"`
	// A merge patch for the route of the site or the path.
	Route json.RawMessage `json:"route,omitempty"`
	// A merge patch for the pool of the site or the path.
	Pool json.RawMessage `json:"pool,omitempty"`
	// A merge patch with the keys of the site or the path in a file, except for paths. aliases replaces all aliases.
	Entry json.RawMessage `json:"entry,omitempty"`
}

// SiteDetail is the response of GET /sites/{site}.
type SiteDetail struct {
	ID    string   `json:"id" ref:"ObjectID"` // The ID of the site's frontend.
	Name  string   `json:"name"`              // The main host, followed by the path if the request names one.
	URL   string   `json:"url"`
	Hosts []string `json:"hosts"` // The main host, followed by the aliases.
	// The frontend, which holds the guards of the whole site.
	Frontend Frontend `json:"frontend"`
	// The site's routes, sorted by path. If the request names a path, they are that path and the ones that inherit from it.
	Paths []SiteRoute `json:"paths"`
	// The routes outside the site that can get requests for its hosts.
	OtherRoutes []Route `json:"other_routes,omitempty"`
	// Whether a file has listed the site. Applying that file again undoes other changes.
	File bool `json:"file,omitempty"`
	// The backends of the pools to which those routes forward requests, and of their own pools.
	Backends []Backend `json:"backends"`
	// The state of the certificates for the site's hosts. Empty for a site without HTTPS.
	Certificates []SiteCheck `json:"certificates"`
}

// SiteRoute is a path of a site.
type SiteRoute struct {
	Name string `json:"name"` // The main host and the path, such as shop.example.com/api.
	// The ID of the pool with the path's backends. Empty if the path inherits its backends or has none.
	Pool  string `json:"pool"`
	Route Route  `json:"route"`
}

// Name is an entry of GET /names. Messages use the name instead of an ID that was derived from a site's host.
type Name struct {
	Kind string `json:"kind" ref:"Kind"`
	ID   string `json:"id" ref:"ObjectID"`
	Name string `json:"name" example:"shop.example.com/api"` // A site's main host, a host and a path, or a backend's address.
}
