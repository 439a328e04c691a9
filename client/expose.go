package client

import (
	"context"
	"net/http"

	"github.com/lbnode/lbnode/api"
)

// Expose creates or updates a site in one change. Use [Client.SiteStatus] to find out when the site is ready.
func (c *Client) Expose(ctx context.Context, in api.ExposeInput, w Write) (api.ExposeResult, error) {
	out, _, err := send[api.ExposeResult](ctx, c, http.MethodPost, "/expose", in, w)
	return out, err
}

// Unexpose removes a site in one change. host is either the site's ID or the first host name that the site was created
// with.
func (c *Client) Unexpose(ctx context.Context, host string, w Write) (api.ExposeResult, error) {
	out, _, err := callFor[api.ExposeResult](ctx, c, Request{Method: http.MethodDelete, Path: Path("expose", host), Key: w.Key, Note: w.Note})
	return out, err
}

// SiteStatus checks the backends, ports, DNS records and certificate of the site with the given host.
func (c *Client) SiteStatus(ctx context.Context, host string) (api.SiteStatus, error) {
	out, _, err := callFor[api.SiteStatus](ctx, c, Request{Method: http.MethodGet, Path: Path("expose", host)})
	return out, err
}

// IssuerRoot returns the root certificate of a local CA.
func (c *Client) IssuerRoot(ctx context.Context, id string) (api.IssuerRoot, error) {
	out, _, err := callFor[api.IssuerRoot](ctx, c, Request{Method: http.MethodGet, Path: Path("issuers", id, "root")})
	return out, err
}
