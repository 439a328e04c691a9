package main

import (
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// explainsConnection reports whether an explanation is about a stream's connection rather than an HTTP request. A
// refusal without an HTTP status code always concerns a connection.
func explainsConnection(n api.NodeExplanation) bool {
	return n.Stream != nil || n.Refusal != nil && n.Refusal.Status == 0
}

// connectionFacts returns the first output lines for a stream's connection.
func (a *app) connectionFacts(q api.ExplainedRequest, n api.NodeExplanation) []fact {
	facts := []fact{{"Connection", q.URL + " from " + q.ClientIP}, {"Outcome", a.outcomeText(n)}}
	s := n.Stream
	if s == nil {
		return facts
	}
	text := s.ID
	if s.TerminateTLS {
		text += ", terminates TLS"
	} else if s.ServerName != "" {
		text += ", passes TLS through"
	}
	limits := fmt.Sprintf("connect %s, idle %s, retries %d", s.ConnectTimeout, s.IdleTimeout, s.Retries)
	return append(facts, fact{"Stream", text}, fact{"Limits", strings.Replace(limits, "idle 0s", "no idle timeout", 1)})
}
