package acme

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	ca "github.com/mholt/acmez/v3/acme"

	"github.com/lbnode/lbnode/entry/dns"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// textsOf are the TXT records that show tokens, by name: that of example.com is also that of *.example.com.
func textsOf(tokens []state.OrderToken) map[string][]string {
	out := map[string][]string{}
	for _, t := range tokens {
		c := ca.Challenge{Identifier: ca.Identifier{Value: t.Name}, KeyAuthorization: t.Answer}
		out[c.DNS01TXTRecordName()] = append(out[c.DNS01TXTRecordName()], c.DNS01KeyAuthorization())
	}
	return out
}

// record puts what the authority wants to see into the DNS. unrecord is to follow in any case.
func (l *Leader) record(ctx context.Context, issuer *state.Issuer, texts map[string][]string) error {
	for name, list := range texts {
		if err := l.change(ctx, issuer, name, list, true); err != nil {
			return err
		}
	}
	return nil
}

// unrecord takes records out of the DNS, also when ctx has ended.
func (l *Leader) unrecord(ctx context.Context, issuer *state.Issuer, texts map[string][]string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanTimeout)
	defer cancel()
	for name, list := range texts {
		if err := l.change(ctx, issuer, name, list, false); err != nil {
			l.cfg.Log.Warn("a record that the authority needs no more is still in the DNS", "name", name, "issuer", issuer.ID, "error", err)
		}
	}
}

// change adds TXT records or removes them.
func (l *Leader) change(ctx context.Context, issuer *state.Issuer, name string, texts []string, add bool) error {
	d, secret := issuer.DNS, ""
	if d.Secret != "" {
		text, err := l.cfg.Box().Open(seal.Purpose(string(state.KindIssuer), issuer.ID, "dns/secret"), d.Secret)
		if err != nil {
			return fmt.Errorf("the issuer's dns.secret: %w", err)
		}
		secret = string(text)
	}
	if d.Webhook != "" {
		action := "cleanup"
		if add {
			action = "present"
		}
		for _, text := range texts {
			if err := post(ctx, strings.TrimRight(d.Webhook, "/")+"/"+action, secret, name+".", text); err != nil {
				return err
			}
		}
		return nil
	}
	u := dns.Updater{Server: d.Server, Key: d.Key, Algorithm: d.Algorithm, Secret: secret}
	if add {
		behind, err := u.AddText(ctx, name, texts)
		if len(behind) > 0 {
			l.cfg.Log.Warn("name servers lack a record that the authority may ask them for", "name", name, "servers", behind)
		}
		return err
	}
	return u.RemoveText(ctx, name, texts)
}

// post tells a webhook of a record, in the form that other ACME clients use too (the provider httpreq of lego and Traefik).
func post(ctx context.Context, url, token, name, text string) error {
	body, err := json.Marshal(map[string]string{"fqdn": name, "value": text})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	} else if user := req.URL.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	req.URL.User = nil // errors quote the URL, and are logged and stored
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("the webhook for DNS records: %w", err)
	}
	defer resp.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(resp.Body, 500)) // for people
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook for DNS records: %s answers %s: %s", req.URL, resp.Status, strings.TrimSpace(string(said)))
	}
	return nil
}
