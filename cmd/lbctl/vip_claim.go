package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) claimCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "claim", Short: "Serve a virtual address from this node while the cluster has no quorum", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	cmd.AddCommand(&cobra.Command{
		Use: "vip ID", Aliases: []string{"vips"}, Short: cmd.Short, Args: wantArgs(1, 1, "ID"),
		Long: `The node that lbctl connects to takes the address, unless another host answers for it. It behaves as with
--without-quorum claim until the quorum returns or the node restarts. If the address's network is split, another
node may hold the address too.`,
		ValidArgsFunction: a.completeIDs(vipResource()),
		RunE:              func(cmd *cobra.Command, args []string) error { return a.claim(cmd.Context(), args[0]) },
	})
	return cmd
}

// claim tells a node to claim an address, and waits until some node holds it.
func (a *app) claim(ctx context.Context, id string) error {
	resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: client.Path("vips", id, "claim")})
	for err == nil {
		var v api.VIP
		if v, err = client.Decode[api.VIP](resp); err != nil {
			break
		}
		if nodes := holders(v); len(nodes) > 0 {
			return a.result(vipResource(), resp.Body, fmt.Sprintf("claimed vip: %s is held by %s", id, strings.Join(nodes, ", ")))
		}
		if sleep(ctx, a.pollPause) {
			resp, err = a.get(ctx, client.Path("vips", id), nil)
		}
		if ctx.Err() != nil {
			a.notef("the node has not taken the address yet; run `lbctl show vip %s` for the reason", sanitize(id))
			return errIncomplete
		}
	}
	return err
}

// recommendClaim tells the operator what a new virtual IP does without a quorum, unless the operator has chosen that.
func (a *app) recommendClaim(id string, doc map[string]any) {
	if doc["without_quorum"] == nil && doc["mode"] != api.VIPAnycast && a.output == "" {
		a.notef("the address goes down unless a majority of the voters is up; to let the last node serve it, as keepalived does, run `lbctl set vip %s --without-quorum claim` (two nodes then hold it while its network is split)", sanitize(id))
	}
}
