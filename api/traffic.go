package api

import "time"

// Traffic is the response to GET /traffic.
type Traffic struct {
	// The start of the period, rounded down to 15 minutes, or to an hour if it is more than two days ago.
	From time.Time `json:"from"`
	// The end of the period, rounded up in the same way.
	To time.Time `json:"to"`
	// All traffic, including streams, deleted routes and requests without a route.
	Total SiteTraffic `json:"total"`
	// The sites that had traffic, busiest first.
	Sites []SiteTraffic `json:"sites"`
	// The nodes whose traffic is not included.
	Missing []string `json:"missing"`
}

// SiteTraffic is the traffic of a site's routes.
type SiteTraffic struct {
	Site         string  `json:"site"` // The site's first host name, or * for the routes without a host. Empty in the total.
	Requests     uint64  `json:"requests"`
	Failed       uint64  `json:"failed"`
	ClientErrors uint64  `json:"client_errors"` // Responses with a 4xx status.
	BytesIn      uint64  `json:"bytes_in"`
	BytesOut     uint64  `json:"bytes_out"`
	P95          float64 `json:"p95_ms"` // The 95th percentile of the latency, in milliseconds.
}
