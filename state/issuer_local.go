package state

import "fmt"

// DirectoryLocal is the directory of an issuer that signs certificates with its own key instead of using ACME.
const DirectoryLocal = "local"

// IsLocal reports whether the issuer is a local CA, whose signing key is AccountKey.
func (s *IssuerSpec) IsLocal() bool { return s.Directory == DirectoryLocal }

func (s *IssuerSpec) newValues(protocol uint8) []FieldError {
	if s.IsLocal() && protocol < 5 {
		return []FieldError{{"/directory", `can be "local" only if all nodes run version 0.3.0 or later`}}
	}
	return nil
}

// holdsRoot reports whether o is a local CA that has a signing key, and therefore a root certificate that clients may
// already trust.
func holdsRoot(o Object) bool {
	i, ok := o.(*Issuer)
	return ok && i.IsLocal() && i.AccountKey != ""
}

// protectRoot rejects the deletion of a local CA unless it is forced.
func (i *Issuer) protectRoot(op Op) *Refusal {
	if !holdsRoot(i) || op.Force {
		return nil
	}
	return &Refusal{Code: CodeInUse, Message: fmt.Sprintf(
		"issuer %q is a local CA, and clients that trust its root would not trust a new one; to delete it anyway, run `lbctl delete issuer %s --force`", i.ID, i.ID)}
}

// IsPublic reports whether the issuer is one of the public CAs in [Directories], given by name or by URL. Any other
// directory may belong to a private ACME server.
func (s *IssuerSpec) IsPublic() bool {
	for _, url := range Directories() {
		if s.DirectoryURL() == url {
			return true
		}
	}
	return false
}
