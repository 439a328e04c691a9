package change

import "github.com/lbnode/lbnode/state"

// checkNotifiers rejects a notifier whose recipients do not suit its URL. state.Apply cannot read the encrypted URL.
func (c *Change) checkNotifiers() error {
	writes := func(op state.Op) bool { return op.Kind == state.KindNotifier && op.Verb != state.VerbDelete }
	return c.checkResults(writes, func(next *state.View, op state.Op) []state.FieldError {
		n, ok := next.Notifier(op.ID)
		if !ok {
			return nil
		}
		switch url, err := c.NotifierURL(n); {
		case err != nil:
			return []state.FieldError{{Pointer: "/url", Message: "must be given again: " + err.Error()}}
		case state.IsMailURL(url) && len(n.To) == 0:
			return []state.FieldError{{Pointer: "/to", Message: "is required for email: list the recipients, such as ops@example.com"}}
		case !state.IsMailURL(url) && len(n.To) > 0:
			return []state.FieldError{{Pointer: "/to", Message: "applies only to email, but the URL is a webhook; remove the recipients, or add another notifier"}}
		}
		return nil
	})
}
