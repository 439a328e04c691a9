package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/api"
)

// Sources returns the collection of sources. To delete a source that has groups, use [Client.DeleteSource].
func (c *Client) Sources() Collection[api.Source, api.SourceInput] {
	return Collection[api.Source, api.SourceInput]{c, "sources"}
}

// DeleteSource deletes a source. The objects argument is [api.ObjectsKeep] or [api.ObjectsPrune].
func (c *Client) DeleteSource(ctx context.Context, source, objects string, w Write) error {
	_, err := c.Do(ctx, Request{Method: http.MethodDelete, Path: Path("sources", source), Query: url.Values{"objects": {objects}}, IfMatch: w.IfMatch, Key: w.Key, Note: w.Note})
	return err
}

// Lease takes, renews or releases a writer's lease, and reports the writer's own failure.
func (c *Client) Lease(ctx context.Context, source, writer string, in api.Lease) (api.Writer, error) {
	out, _, err := send[api.Writer](ctx, c, http.MethodPut, Path("sources", source, "writers", writer), in, Write{})
	return out, err
}

// DeleteWriter removes a writer and all its groups.
func (c *Client) DeleteWriter(ctx context.Context, source, writer string) error {
	_, err := c.Do(ctx, Request{Method: http.MethodDelete, Path: Path("sources", source, "writers", writer)})
	return err
}

// Groups returns the groups of one writer, or of all writers if writer is empty, sorted by name.
func (c *Client) Groups(ctx context.Context, source, writer string) ([]api.Group, error) {
	r := Request{Method: http.MethodGet, Path: Path("sources", source, "groups")}
	if writer != "" {
		r.Query = url.Values{"writer": {writer}}
	}
	out, _, err := callFor[[]api.Group](ctx, c, r)
	return out, err
}

// Group returns one group.
func (c *Client) Group(ctx context.Context, source, name string) (api.Group, error) {
	out, _, err := callFor[api.Group](ctx, c, Request{Method: http.MethodGet, Path: Path("sources", source, "groups", name)})
	return out, err
}

// PutGroup creates or replaces a group. If the cluster rejects the objects, the group keeps its previous objects and
// shows the reason as its error.
func (c *Client) PutGroup(ctx context.Context, source, name string, in api.GroupWrite) (api.Group, error) {
	out, _, err := send[api.Group](ctx, c, http.MethodPut, Path("sources", source, "groups", name), in, Write{})
	return out, err
}

// DeleteGroup removes a group, if it exists. An operator passes an empty writer instead of holding the lease.
func (c *Client) DeleteGroup(ctx context.Context, source, name, writer string, epoch uint64) error {
	r := Request{Method: http.MethodDelete, Path: Path("sources", source, "groups", name)}
	if writer != "" {
		r.Query = url.Values{"writer": {writer}, "epoch": {strconv.FormatUint(epoch, 10)}}
	}
	_, err := c.Do(ctx, r)
	return err
}

// PruneGroups removes the writer's groups that a complete list lacks. The cluster holds back a mass removal, so the
// caller must repeat the call while the result lists held groups.
func (c *Client) PruneGroups(ctx context.Context, source, writer string, in api.GroupList) (api.PruneResult, error) {
	out, _, err := send[api.PruneResult](ctx, c, http.MethodPost, Path("sources", source, "writers", writer, "prune"), in, Write{})
	return out, err
}

// ConfirmRemovals removes the groups of a source whose removal is being held back.
func (c *Client) ConfirmRemovals(ctx context.Context, source string) (api.PruneResult, error) {
	out, _, err := callFor[api.PruneResult](ctx, c, Request{Method: http.MethodPost, Path: Path("sources", source, "confirm")})
	return out, err
}

// AwaitSource waits until every live node serves the configuration at a log index. If the timeout expires first, the
// result's Reached field is false.
func (c *Client) AwaitSource(ctx context.Context, source string, index uint64, timeout time.Duration) (api.WaitResult, error) {
	q := url.Values{"index": {strconv.FormatUint(index, 10)}, "timeout": {timeout.String()}}
	out, _, err := callFor[api.WaitResult](ctx, c, Request{Method: http.MethodGet, Path: Path("sources", source, "wait"), Query: q})
	return out, err
}
