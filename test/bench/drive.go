package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// This file generates load with clients written in Go. They are fast enough for operations that cost a proxy hundreds
// of microseconds.

const unbatchedID = "get-unbatched"

// client returns the operation that one simulated user repeats against a proxy. The user's connections are closed when
// ctx is done.
type client func(ctx context.Context, r *running) (operation, error)

// operation performs one request and returns the size of the response body.
type operation func() (int64, error)

// errTurnOver is returned by an operation that has used up its share of a limited resource, such as signed tokens.
var errTurnOver = errors.New("the turn is over")

// drive runs w.Conns copies of w.client. Like [lab.generate], it calls ready between the warm-up and the measurement.
func (l *lab) drive(ctx context.Context, w workload, r *running, warm, length time.Duration, ready func() error) (outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, warm+length+30*time.Second)
	defer cancel()
	ops := make([]operation, w.Conns)
	for i := range ops {
		var err error
		if ops[i], err = w.client(ctx, r); err != nil {
			return outcome{}, err
		}
	}
	if w.Feature == withJWT {
		warm = 0 // signing is slow, so warm up with only one token per connection
	}
	if _, err := repeat(ops, warm); err != nil {
		return outcome{}, err
	}
	if err := ready(); err != nil {
		return outcome{}, err
	}
	return repeat(ops, length)
}

// repeat runs the operations concurrently, each at least once, until length has passed.
func repeat(ops []operation, length time.Duration) (total outcome, failure error) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	start := time.Now()
	for _, op := range ops {
		wg.Go(func() {
			for more := true; more; more = time.Since(start) < length {
				n, err := op()
				mu.Lock()
				if err == nil {
					total.N, total.Bytes = total.N+1, total.Bytes+n
				} else if !errors.Is(err, errTurnOver) {
					failure = err
				}
				mu.Unlock()
				if err != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	total.Due, total.Seconds = total.N, time.Since(start).Seconds()
	return total, failure
}

// connect opens a connection to a local port. The connection has the deadline of ctx.
func connect(ctx context.Context, port int) (net.Conn, error) {
	conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", local(port))
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// fetch sends a GET request with additional header lines, and returns the response's header and the size of its body.
// Any status but 200 is an error.
func fetch(conn io.Writer, in *bufio.Reader, path, lines string) (http.Header, int64, error) {
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n"+lines+"\r\n"); err != nil {
		return nil, 0, err
	}
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		return nil, 0, err
	}
	defer resp.Body.Close()
	n, err := io.Copy(io.Discard, resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("unexpected status %s", resp.Status)
	}
	return resp.Header, n, err
}

// handshakes returns a client that sends each request on a new TLS 1.3 connection with the given key exchange.
func handshakes(curve tls.CurveID, resume bool) client {
	return func(ctx context.Context, r *running) (operation, error) {
		cfg := &tls.Config{InsecureSkipVerify: true, ServerName: "localhost", MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{curve}}
		if resume {
			cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		}
		first, in := true, bufio.NewReader(nil)
		return func() (int64, error) {
			raw, err := connect(ctx, r.site.HTTPS)
			if err != nil {
				return 0, err
			}
			conn := tls.Client(raw, cfg)
			defer conn.Close()
			in.Reset(conn)
			_, n, err := fetch(conn, in, smallPath, "")
			if err == nil && resume && !first && !conn.ConnectionState().DidResume {
				err = errors.New("the session was not resumed")
			}
			first = false
			return n, err
		}, nil
	}
}

// unbatched is a client that sends keep-alive requests with one system call each. Unlike the load generator, it rarely
// gives a proxy many requests at once.
func unbatched(ctx context.Context, r *running) (operation, error) {
	conn, err := connect(ctx, r.site.HTTP)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReader(conn)
	return func() (int64, error) {
		_, n, err := fetch(conn, in, smallPath, "")
		return n, err
	}, nil
}

// compressed is a client that requests a JSON document with gzip.
func compressed(ctx context.Context, r *running) (operation, error) {
	conn, err := connect(ctx, r.site.HTTP)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReaderSize(conn, 64<<10)
	return func() (int64, error) {
		header, n, err := fetch(conn, in, "/j", "Accept-Encoding: gzip\r\n")
		if err == nil && header.Get("Content-Encoding") != "gzip" {
			err = errors.New("the response is not compressed")
		}
		return n, err
	}, nil
}
