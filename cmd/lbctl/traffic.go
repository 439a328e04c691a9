package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) showTrafficCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "traffic", Short: "Show each site's traffic in the last day, or in any part of the last week", Args: noArgs}
	period := a.periodFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		from, to, err := period()
		if err != nil {
			return err
		}
		resp, err := a.get(cmd.Context(), "/traffic", periodQuery(from, to))
		if err != nil {
			return withVersionHint(err, "0.4.0", "past traffic")
		}
		if a.output == formatJSON || a.output == formatYAML {
			return a.emitDocument(resp.Body)
		}
		out, err := client.Decode[api.Traffic](resp)
		if err == nil {
			a.printTraffic(out)
		}
		return err
	}
	return cmd
}

func (a *app) printTraffic(t api.Traffic) {
	if len(t.Missing) > 0 {
		a.notef("the traffic of %s is not included: no response", sanitize(strings.Join(t.Missing, ", ")))
	}
	if a.output == formatName {
		for _, s := range t.Sites {
			fmt.Fprintln(a.stdout, sanitize(s.Site))
		}
		return
	}
	printTable(a.stdout, []column[api.SiteTraffic]{
		{head: "SITE", cell: func(s api.SiteTraffic) string { return firstOf(s.Site, "(total)") }},
		{head: "REQUESTS", cell: func(s api.SiteTraffic) string { return strconv.FormatUint(s.Requests, 10) }},
		{head: "FAILED", cell: func(s api.SiteTraffic) string { return strconv.FormatUint(s.Failed, 10) }},
		{head: "4XX", cell: func(s api.SiteTraffic) string { return strconv.FormatUint(s.ClientErrors, 10) }},
		{head: "P95", cell: func(s api.SiteTraffic) string { return milli(s.P95) }},
		{head: "IN", cell: func(s api.SiteTraffic) string { return bytesText(s.BytesIn) }},
		{head: "OUT", cell: func(s api.SiteTraffic) string { return bytesText(s.BytesOut) }},
	}, append(t.Sites, t.Total), a.output == formatWide)
	const layout = "Jan 2 15:04"
	zone := a.now().Location()
	a.notef("from %s to %s", t.From.In(zone).Format(layout), t.To.In(zone).Format(layout))
}
