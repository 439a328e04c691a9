package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
)

// Ten times the sites should cost about ten times as much.
func BenchmarkSites(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		var sites []string
		for i := range n {
			sites = append(sites, fmt.Sprintf(`"s%d.test":{"aliases":"www.s%[1]d.test","backends":"a%[1]d:80","paths":{"/admin":{"access":{"allow":["10.0.0.0/8"]}}}}`, i))
		}
		file := `{"sites":` + objectWith(sites) + "}"
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			spent := map[string]time.Duration{}
			for b.Loop() {
				srv, err := httpapi.New(apitest.NewConfig(apitest.NewStore(), apitest.NewFake()))
				if err != nil {
					b.Fatal(err)
				}
				send := func(step, method, target, body string) {
					rec := httptest.NewRecorder()
					began := time.Now()
					srv.ServeHTTP(rec, httptest.NewRequest(method, target, strings.NewReader(body)))
					spent[step] += time.Since(began)
					if rec.Code != http.StatusOK {
						b.Fatalf("%s: %s", step, rec.Body)
					}
				}
				send("create", http.MethodPost, "/apply", file)
				send("repeat", http.MethodPost, "/apply", file)
				send("export", http.MethodGet, "/apply?sites=true", "")
				send("edit", http.MethodPatch, "/sites/s1.test", `{"route":{"retries":1}}`)
			}
			for step, total := range spent {
				b.ReportMetric(total.Seconds()/float64(b.N), "s/"+step)
			}
		})
	}
}
