//go:build linux

package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file has the services that all sites share: a login provider, a forward auth service, and a webhook.

// The subjects of their troubles.
const (
	providerService = "provider"
	hookService     = "hook"
)

// ticketHeader is the credential that the forward auth service accepts.
const ticketHeader = "X-Ticket"

func (l *lab) startServices() error {
	provider := http.NewServeMux()
	provider.HandleFunc("GET /.well-known/openid-configuration", serveDiscovery)
	provider.HandleFunc("GET /keys", l.serveKeys)
	provider.HandleFunc("POST /token", l.serveToken)
	provider.HandleFunc("GET /userinfo", serveUserInfo)
	l.backends.start(plan.SpareAddress, "")
	return errors.Join(
		l.serve(strings.TrimPrefix(plan.Issuer, "https://"), providerService, provider),
		l.serve(plan.GateAddress, "gate", http.HandlerFunc(serveGate)),
		l.serve(strings.TrimPrefix(plan.HookURL, "http://"), hookService, http.HandlerFunc(l.serveHook)),
	)
}

// serve runs a service, which responds with 503 while it has a trouble.
func (l *lab) serve(address, service string, h http.Handler) error {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	if service == providerService {
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{l.secrets.certificate}})
	}
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.troubles.any(last(0), broken, service) {
			http.Error(w, "down", http.StatusServiceUnavailable)
			return
		}
		h.ServeHTTP(w, r)
	})}
	go func() { l.must(server.Serve(ln)) }()
	return nil
}

func writeJSON[T any](w http.ResponseWriter, document T) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(document) // the client may have left
}

func serveGate(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/check" && r.Header.Get(ticketHeader) == "" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.Header().Set("X-Gate-User", plan.Alice)
}

func (l *lab) serveHook(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Events []api.Event `json:"events"`
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if r.URL.Path == "/" {
		for _, e := range message.Events {
			l.notified(e)
		}
	}
}
