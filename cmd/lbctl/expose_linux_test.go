package main

import "testing"

// On a terminal, the first use of a public CA asks for consent and an email address. Later sites need neither.
func TestExpose_asksForConsent(t *testing.T) {
	t.Parallel()
	const expose = "lbctl expose shop.example.com 10.0.0.1:80 --wait=false"
	w := newWorld(t)
	answer := func(tt *terminal, question, text string) {
		t.Helper()
		tt.until(question)
		if _, err := tt.master.WriteString(text + "\r"); err != nil {
			t.Fatal(err)
		}
	}

	before := w.store.View().Index
	tt := w.onTerminal(200, expose)
	answer(tt, "[y/N] ", "")
	if code := tt.end(); code == exitDone || w.store.View().Index != before {
		t.Fatalf("exit %d without consent, want a failure and no change; the terminal shows %q", code, tt.screen)
	}

	tt = w.onTerminal(200, expose)
	answer(tt, "[y/N] ", "y")
	answer(tt, "Email address", "ops@example.com")
	if code := tt.end(); code != exitDone {
		t.Fatalf("exit %d; the terminal shows %q", code, tt.screen)
	}
	if issuer, ok := w.store.View().Issuer("letsencrypt"); !ok || issuer.Email != "ops@example.com" {
		t.Errorf("the issuer is %+v, want the email address that was entered", issuer)
	}
	w.must("lbctl expose blog.example.com 10.0.0.2:80 --wait=false")
}
