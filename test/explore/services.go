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
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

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

func serveDiscovery(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	document := `{"issuer": "%", "authorization_endpoint": "%/authorize", "token_endpoint": "%/token", "jwks_uri": "%/keys",
		"scopes_supported": ["openid", "email", "groups"], "response_types_supported": ["code"],
		"code_challenge_methods_supported": ["S256"], "id_token_signing_alg_values_supported": ["ES256"]}`
	_, _ = io.WriteString(w, strings.ReplaceAll(document, "%", plan.Issuer)) // the client may have left
}

func (l *lab) serveKeys(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: l.secrets.key.Public(), KeyID: "1", Algorithm: "ES256", Use: "sig"}}})
}

// authorize plays the user at the provider, and returns the address to which the browser goes back.
// The code holds all that the token endpoint needs.
func authorize(location, user string) (*url.URL, error) {
	asked, err := url.Parse(location)
	if err != nil {
		return nil, err
	}
	q := asked.Query()
	back, err := url.Parse(q.Get("redirect_uri"))
	if err != nil {
		return nil, err
	}
	back.RawQuery = url.Values{"state": {q.Get("state")}, "iss": {plan.Issuer}, "code": {user + " " + q.Get("nonce")}}.Encode()
	return back, nil
}

func (l *lab) serveToken(w http.ResponseWriter, r *http.Request) {
	user, nonce, _ := strings.Cut(r.PostFormValue("code"), " ")
	token, err := l.secrets.sign(claimsOf(user, "lbnode", nonce))
	l.must(err)
	writeJSON(w, map[string]string{"id_token": token, "access_token": "unused", "token_type": "Bearer"})
}

type claims struct {
	Issuer   string   `json:"iss"`
	Subject  string   `json:"sub"`
	Audience string   `json:"aud"`
	Nonce    string   `json:"nonce,omitempty"`
	Email    string   `json:"email"`
	Verified bool     `json:"email_verified"`
	Groups   []string `json:"groups"`
	Issued   int64    `json:"iat"`
	Expires  int64    `json:"exp"`
}

func claimsOf(user, audience, nonce string) claims {
	c := claims{Issuer: plan.Issuer, Subject: user, Audience: audience, Nonce: nonce, Verified: true, Issued: time.Now().Unix()}
	c.Expires = c.Issued + 3600
	c.Email = user + "@example.org"
	c.Groups = []string{"others"}
	if user == plan.Alice {
		c.Email = user + "@example.com"
		c.Groups = []string{"staff"}
	}
	return c
}

func (s *secrets) sign(c claims) (string, error) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: s.key, KeyID: "1"}}, nil)
	if err != nil {
		return "", err
	}
	payload, err := json.Marshal(c)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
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
