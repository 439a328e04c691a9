package dns

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	textTTL    = 60 // seconds
	maxAliases = 8

	transferTimeout = time.Minute
	transferPause   = time.Second
)

// AddText adds TXT records to a name, beside those that it has. A name that is an alias on the server stands for what it leads to. It returns
// once the other name servers of the zone have them too, which resolvers may ask as well, and names those that do not after a minute.
func (u Updater) AddText(ctx context.Context, name string, texts []string) (behind []string, err error) {
	at, zone, err := u.text(ctx, name, texts, func(m *dns.Msg, r []dns.RR) { m.Insert(r) })
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	return u.transferred(ctx, at, zone, texts), nil
}

// RemoveText removes TXT records, and no others of the name.
func (u Updater) RemoveText(ctx context.Context, name string, texts []string) error {
	_, _, err := u.text(ctx, name, texts, func(m *dns.Msg, r []dns.RR) { m.Remove(r) })
	return err
}

// text changes records, and says where they are.
func (u Updater) text(ctx context.Context, name string, texts []string, change func(*dns.Msg, []dns.RR)) (at, zone string, err error) {
	name, zone, err = u.find(ctx, dns.Fqdn(name))
	if err != nil {
		return "", "", err
	}
	var records []dns.RR
	for _, t := range texts {
		records = append(records, &dns.TXT{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: textTTL}, Txt: []string{t}})
	}
	m := new(dns.Msg)
	m.SetUpdate(zone)
	change(m, records)
	answer, err := u.ask(ctx, m)
	if err != nil {
		return "", "", err
	}
	if answer.Rcode != dns.RcodeSuccess {
		return "", "", fmt.Errorf("%s refuses the update of %s: %s; is the key %q allowed to change TXT records there?", u.Server, name, dns.RcodeToString[answer.Rcode], u.Key)
	}
	return name, zone, nil
}

// transferred waits until all name servers of a zone have TXT records, and returns those that have not when ctx ends.
func (u Updater) transferred(ctx context.Context, name, zone string, texts []string) (behind []string) {
	waiting := u.others(ctx, zone)
	tick := time.NewTicker(transferPause)
	defer tick.Stop()
	for {
		waiting = slices.DeleteFunc(waiting, func(server string) bool { return has(ctx, server, name, texts) })
		if len(waiting) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return waiting
		}
	}
}

// others are the addresses of a zone's name servers, but for the one that takes the updates. One without an address that anybody knows is not
// among them.
func (u Updater) others(ctx context.Context, zone string) (out []string) {
	m := new(dns.Msg)
	m.SetQuestion(zone, dns.TypeNS)
	answer, err := u.ask(ctx, m)
	if err != nil {
		return nil
	}
	known := map[string][]string{}
	for _, r := range answer.Extra {
		if a := addressOf(r); a.IsValid() {
			known[r.Header().Name] = append(known[r.Header().Name], a.Unmap().String())
		}
	}
	own, _, _ := net.SplitHostPort(u.Server)
	for _, r := range answer.Answer {
		ns, ok := r.(*dns.NS)
		if !ok {
			continue
		}
		addresses := known[ns.Ns]
		if len(addresses) == 0 {
			addresses, _ = net.DefaultResolver.LookupHost(ctx, ns.Ns)
		}
		if len(addresses) > 0 && !slices.Contains(addresses, own) {
			out = append(out, net.JoinHostPort(addresses[0], cmp.Or(u.port, "53")))
		}
	}
	return out
}

// has says whether a name server has all of some TXT records.
func has(ctx context.Context, server, name string, texts []string) bool {
	m := new(dns.Msg)
	m.SetQuestion(name, dns.TypeTXT)
	c := dns.Client{Timeout: transferPause}
	answer, _, err := c.ExchangeContext(ctx, m, server)
	if err != nil {
		return false
	}
	found := map[string]bool{}
	for _, r := range answer.Answer {
		if t, ok := r.(*dns.TXT); ok {
			found[strings.Join(t.Txt, "")] = true
		}
	}
	return !slices.ContainsFunc(texts, func(t string) bool { return !found[t] })
}

// find follows a name to where its records are, and says which zone that is in.
func (u Updater) find(ctx context.Context, name string) (at, zone string, err error) {
	for range maxAliases {
		m := new(dns.Msg)
		m.SetQuestion(name, dns.TypeSOA)
		answer, err := u.ask(ctx, m)
		if err != nil {
			return "", "", err
		}
		alias := ""
		for _, r := range slices.Concat(answer.Answer, answer.Ns) {
			switch r := r.(type) {
			case *dns.SOA:
				zone = r.Hdr.Name
			case *dns.CNAME:
				if r.Hdr.Name == name {
					alias = r.Target
				}
			}
		}
		switch {
		case alias != "":
			name, zone = alias, ""
		case zone != "" && answer.Authoritative:
			return name, zone, nil
		default:
			return "", "", fmt.Errorf("%s does not answer for %s (%s): name the primary server of its zone", u.Server, name, dns.RcodeToString[answer.Rcode])
		}
	}
	return "", "", fmt.Errorf("%s has an endless chain of aliases at %s", u.Server, name)
}
