package main

import "testing"

func TestNames_linesAndTables(t *testing.T) {
	t.Parallel()
	newSiteWorld(t).follow([]siteStep{
		{"expose shop.test/api 10.0.0.2:80 --wait=false", 0, nil},
		{"add route --id mine --host mine.test --split site-shop.test=1 --split site-shop.test_api=2", 0, nil},
		{"show routes -o table", 0, texts("shop.test=1 shop.test/api=2", "!site-")},
		{"set pool shop.test/api --max-connections 5", 0, texts("updated pool: shop.test/api")},
		{"history", 0, texts("updated pool shop.test/api", "!site-")},
		{"disable backend 10.0.0.2:80", 0, texts("disabled backend: 10.0.0.2:80", `pool "shop.test/api"`, "!site-")},
		{"status", 0, texts("pool shop.test/api has no usable backend", "--pool shop.test/api", "!site-")},
		{"add site www.shop.test --redirect http://shop.test --https=false --wait=false", 0, texts("!no longer matches")},

		// The user's own text looks like an ID.
		{"add site shop.test/docs --files /srv/site-shop.test --wait=false", 0, nil},
		{"show site shop.test", 0, texts("files /srv/site-shop.test")},
		{"show routes -o table", 0, texts("files /srv/site-shop.test")},
	})
}

func TestNames_showRequest(t *testing.T) {
	t.Parallel()
	inBubble(t, func(_ *testing.T, w *world) {
		w.must("lbctl expose shop.test 10.0.0.1:80 --https=false --wait=false")
		e := sampleRequests()[0]
		e.Route = "site-shop.test"
		e.Pool = "site-shop.test"
		e.Backend = "site-shop.test_10.0.0.1-80"
		w.fake.Requests.Retain(e)
		w.follow([]siteStep{{"show request " + e.RequestID, 0, texts("The request to backend 10.0.0.1:80 failed", "!site-")}})
	})
}
