package backup

import (
	"fmt"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// The URL of an issuer's webhook may contain a user name and password. That part is sealed in place, and the result is
// still a valid URL. Release 0.2.0 wrote it in clear text.

// sealedUserinfoProtocol is the first protocol whose readers open the credentials. An older one would restore the
// sealed text as the user name, so the header must make it reject the file.
const sealedUserinfoProtocol = 5

// userinfoProtocol returns the protocol that a backup needs for the credentials in its URLs, or 0 if there are none.
func userinfoProtocol(v *state.View) uint8 {
	for i := range v.Issuers() {
		if _, userinfo, _ := state.CutUserinfo(i.DNS.Webhook); userinfo != "" {
			return sealedUserinfoProtocol
		}
	}
	return 0
}

// sealUserinfo seals the credentials in the URL of s, if there are any.
func sealUserinfo(s state.Spec, keyring *seal.Keyring) error {
	return changeUserinfo(s, func(h hidden) (err error) {
		*h.text, err = keyring.Seal(h.purpose, []byte(*h.text))
		return err
	})
}

// openUserinfo opens the credentials in the URL of s, if they are sealed.
func openUserinfo(s state.Spec, keyring *seal.Keyring) error {
	return changeUserinfo(s, func(h hidden) error {
		if !seal.Is(*h.text) {
			return nil
		}
		return h.open(s, keyring)
	})
}

func changeUserinfo(s state.Spec, change func(hidden) error) error {
	issuer, ok := s.(*state.IssuerSpec)
	if !ok {
		return nil
	}
	before, userinfo, after := state.CutUserinfo(issuer.DNS.Webhook)
	if userinfo == "" {
		return nil
	}
	if err := change(hidden{text: &userinfo, purpose: fmt.Sprintf("backup %s %s webhook userinfo", s.Kind(), s.ObjectID())}); err != nil {
		return err
	}
	issuer.DNS.Webhook = before + userinfo + after
	return nil
}
