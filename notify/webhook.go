package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// maxChatText is the length of the longest message that Discord accepts. The other services accept more.
const maxChatText = 2000

// chatEscaper disarms the markup that mentions people or disguises a link. Slack uses angle brackets for both. The other
// services use @name and [text](url), which a zero-width space breaks.
var chatEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b", "](", "]\u200b(")

// webhookClient follows no redirects, which would pass the URL on in the Referer header and can turn a POST into a GET.
var webhookClient = &http.Client{
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// payload is the body of a webhook request. Chat services show Text and ignore Events, which is for programs.
type payload struct {
	Text   string      `json:"text"`
	Events []api.Event `json:"events"`
}

// chatMessage returns a message with as many of the first events as fit, but at least one.
func chatMessage(events []api.Event) (p payload) {
	for _, e := range events {
		text := chatEscaper.Replace(describe(e))
		if len(p.Events) > 0 && len(p.Text)+len(text) > maxChatText {
			break
		}
		p.Text, p.Events = p.Text+text, append(p.Events, e)
	}
	p.Text = strings.ToValidUTF8(p.Text[:min(len(p.Text)-1, maxChatText)], "")
	return p
}

// post sends a prefix of events to a webhook, and returns the length of that prefix.
func post(ctx context.Context, u *url.URL, events []api.Event) (int, error) {
	message := chatMessage(events)
	body, err := json.Marshal(message)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "lbnode")
	resp, err := webhookClient.Do(req)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 2 {
		return len(message.Events), nil
	}
	err = fmt.Errorf("%s responded with %d %s", u.Host, resp.StatusCode, http.StatusText(resp.StatusCode))
	if resp.StatusCode/100 == 3 {
		return 0, fmt.Errorf("%w; use the URL that it redirects to", err)
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 16<<10)) // the status is the error, and the body only explains it
	if reason = bytes.TrimSpace(reason); len(reason) > 0 && reason[0] != '<' {
		err = fmt.Errorf("%w: %s", err, reason)
	}
	return 0, err
}
