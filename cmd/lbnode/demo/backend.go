package demo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

// runBackend implements `lbnode demo backend`, a sample server that responds with its name.
func runBackend(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("lbnode demo backend", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	addr := fs.String("addr", "127.0.0.1:9001", "listen address")
	name := fs.String("name", "backend", "name to return in responses")
	broken := fs.Bool("broken", false, "pass health checks, but fail 30% of the other requests")
	if err := fs.Parse(args); err != nil {
		return err
	}
	srv := &http.Server{Addr: *addr, ReadHeaderTimeout: 5 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Backend", *name)
		if *broken && !strings.HasPrefix(r.UserAgent(), "lbnode-health/") && rand.IntN(100) < 30 {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprintf(w, "{\"backend\":%q,\"path\":%q,\"client\":%q}\n", *name, r.URL.Path, r.Header.Get("X-Forwarded-For"))
	})}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	if err := srv.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
