package api

import (
	"encoding/json"
	"time"
)

// ExposeInput is the body of POST /expose. It describes a site: a frontend, a route, a pool and a certificate that share
// one ID. If the site exists, omitted fields keep their values.
type ExposeInput struct {
	// The site's host names, wildcards or IP addresses. The first entry names a new site. Removing that entry later requires force.
	Hosts []string `json:"hosts" min:"1" max:"64"`
	// The backends' addresses. Backends that an earlier request listed and this one omits are drained and removed.
	Backends []string `json:"backends,omitempty" max:"256"`
	// Whether the site has a certificate and redirects HTTP to HTTPS. The default for a new site is true.
	HTTPS *bool `json:"https,omitempty"`
	// The ID of the certificate's issuer. The issuers local, letsencrypt and letsencrypt-staging are created if they do not
	// exist. The default is the local CA for private names, and otherwise the cluster's public issuer or letsencrypt.
	Issuer string `json:"issuer,omitempty"`
	// Whether you accept the CA's terms of service. Required if the request creates an issuer for a public CA.
	AgreeTOS bool `json:"agree_tos,omitempty"`
	// The contact address for a public CA. It is used only if the request creates the issuer.
	Email string `json:"email,omitempty"`
	// A merge patch (RFC 7396) for the site's frontend, which holds logins, access lists and rate limits.
	Frontend json.RawMessage `json:"frontend,omitempty"`
	// A merge patch for the site's route.
	Route json.RawMessage `json:"route,omitempty"`
	// A merge patch for the site's pool.
	Pool json.RawMessage `json:"pool,omitempty"`
}

// ExposeResult is the response of POST /expose and DELETE /expose/{host}.
type ExposeResult struct {
	ID     string `json:"id" ref:"ObjectID"` // The ID of the site's frontend, route, pool and certificate.
	URL    string `json:"url"`               // The site's URL. Empty if the site was removed.
	DryRun bool   `json:"dry_run"`
	// Whether anything was changed.
	Applied bool `json:"applied"`
	// The log index of the change. If nothing was applied, this is the log index of the current configuration.
	Index uint64 `json:"index"`
	// The objects that changed or would change.
	Objects []ObjectChange `json:"objects"`
	// Objects that were not removed because they were added by hand or other objects use them, as kind/id.
	Kept []string `json:"kept"`
	// The time at which the change is undone unless it is confirmed. Present only with confirm_within.
	ConfirmBy *time.Time `json:"confirm_by,omitempty"`
}

// SiteStatus is the response of GET /expose/{host}. It reports whether a site works, and what is missing.
type SiteStatus struct {
	ID    string   `json:"id" ref:"ObjectID"`
	URL   string   `json:"url"`
	Hosts []string `json:"hosts"`
	// The ID of the preferred issuer of the site's certificate, if any.
	Issuer string `json:"issuer"`
	// Whether that issuer is a local CA, whose root certificate clients must trust.
	LocalCA bool `json:"local_ca"`
	// Whether no check is pending or has failed.
	Ready  bool        `json:"ready"`
	Checks []SiteCheck `json:"checks"`
}

// SiteCheck is the state of one thing that a site needs. Once nothing is pending or has failed, the node requests the
// site's URL through its own proxy.
type SiteCheck struct {
	Kind string `json:"kind" enum:"backend,files,listener,dns,certificate,request"`
	// The backend's address, the directory, the listener's protocol and port, the host name, the certificate's ID, or the request's URL.
	Subject string `json:"subject"`
	State   string `json:"state" enum:"ok,pending,warning,failed"`
	// A description of the state, with the fix for a warning or failure.
	Message string `json:"message"`
}

// The values of [SiteCheck.State].
const (
	CheckOK      = "ok"
	CheckPending = "pending"
	CheckWarning = "warning" // the site may work anyway
	CheckFailed  = "failed"
)

// Site is an entry of GET /sites: a group of host names and the state of what serves them.
type Site struct {
	Hosts []string `json:"hosts"` // The first host names the site. Routes without a host form the site *.
	// The ID of the site's frontend, route and pool. Empty unless POST /expose or the sites of a document created the site.
	ID    string   `json:"id"`
	URL   string   `json:"url"`
	Pools []string `json:"pools"` // The pools to which the site's routes forward requests.
	// The number of backends in those pools, without those that were replaced or are being removed.
	Backends int `json:"backends"`
	// The number of backends that get requests.
	Usable int `json:"usable"`
	// The worst state among the site's objects, in words for people.
	State string `json:"state"`
	// The cause of that state, or empty if all is well.
	Why string `json:"why"`
	// The number in the ETag of GET /sites/{site}. It changes with any part of the site.
	Version uint64 `json:"version,omitempty"`
}
