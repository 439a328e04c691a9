package apitest

import (
	"context"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/internal/timeline"
)

// dashboard is a node without a past.
type dashboard struct{}

func (dashboard) Timelines(context.Context, timeline.Query) (map[string]timeline.Report, []string) {
	return nil, nil
}

func (dashboard) RouteOrder() []string { return nil }

func (dashboard) Outages(string) httpapi.Outages { return httpapi.Outages{} }
