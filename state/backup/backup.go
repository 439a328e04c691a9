// Package backup reads and writes backup files. A backup holds the whole configuration at one log index, with its
// secrets encrypted.
//
// A file consists of JSON lines: a [Header], one object per line ordered by kind and id, one line per deployed pool, and a trailer with
// the count of those lines and the SHA-256 of all preceding lines. The trailer reveals truncation and modification, and nothing may follow
// it. Later formats must keep this framing, by which older programs verify the files that they save.
// Every secret field (see [state.SecretsOf]) is encrypted with the cluster key by package seal. Some secrets, such
// as private keys, are already encrypted in the state.
//
// [Write] creates a backup from a view, [Read] and [Verify] check a backup, [Backup.Open] decrypts its secrets, and [WriteFile]
// saves it atomically. Package httpapi serves and restores backups, package node writes them on a schedule, and lbctl
// inspects them offline.
package backup

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// Errors returned when reading a backup.
var (
	// ErrDamaged indicates that a backup is damaged or incomplete. The wrapping error gives the position.
	ErrDamaged = errors.New("damaged or incomplete lbnode backup")
	// ErrNewer indicates that a newer version of lbnode wrote the backup.
	ErrNewer = errors.New("written by a newer lbnode")
	// ErrKey indicates that the key that encrypted the secrets is not available. The wrapping error gives the key's id.
	ErrKey = errors.New("encrypted with a different cluster key")
)

// ContentType is the media type of a backup.
const ContentType = "application/vnd.lbnode.backup"

// MaxSize is the maximum size of a backup, in bytes.
const MaxSize = 64 << 20

// File format versions. Release 0.1.0 reads only version 1, so version 1 is written as long as the objects use no newer
// features. Version 2 records the protocol that the objects require.
const (
	format              = "lbnode-backup"
	versionFirstRelease = 1
	version             = 2

	maxLine = 16 << 20
)

// Header is the first line of a file.
type Header struct {
	Format    string    `json:"format"`
	Version   int       `json:"version"`
	Lbnode    string    `json:"lbnode"` // version of lbnode that wrote the backup
	ClusterID string    `json:"cluster_id"`
	FormerIDs []string  `json:"former_cluster_ids,omitempty"` // earlier ids of the cluster, which gets a new id at each quorum recovery
	Index     uint64    `json:"index"`                        // last log index included in the backup
	Term      uint64    `json:"term"`
	ConfigGen uint64    `json:"config_gen"` // log index of the last configuration change
	Time      time.Time `json:"time"`
	Node      string    `json:"node"` // node that wrote the backup
	// SealedWith is the id of the key that encrypted the secrets. It is empty if the secrets are in cleartext, as when
	// they are sent to a cluster with a different key.
	SealedWith string `json:"sealed_with"`
	// OpenKey reports that the key is the public default for loopback test clusters, so anyone can decrypt the secrets.
	OpenKey bool `json:"open_key"`
	// Protocol is the command protocol required to read the objects. It was added in version 2.
	Protocol uint8 `json:"protocol,omitzero"`
	// OmitDeployed makes [Write] leave out the pools' deployments, which version 0.4.0 and earlier cannot read.
	OmitDeployed bool `json:"-"`
	// Reader is the protocol of the lbctl that must be able to read the file, or 0. [Write] wraps the newer objects.
	Reader uint8 `json:"-"`
}

type line struct {
	Kind     state.Kind          `json:"kind,omitempty"`
	Spec     any                 `json:"spec,omitempty"`
	Deployed *state.Deployed     `json:"deployed,omitempty"`
	Settled  state.SettledGuards `json:"settled,omitempty"`
	End      *trailer            `json:"end,omitempty"`
}

type trailer struct {
	Objects int    `json:"objects"`
	SHA256  string `json:"sha256"`
}

// Backup is a backup file that has been read and verified.
type Backup struct {
	Header
	SHA256 string // checksum of all lines before the trailer
	Size   int64  // file size in bytes

	Deployed []state.Deployed
	Settled  state.SettledGuards

	// Newer is set if this version cannot decode the objects, and has verified only the checksum. It wraps [ErrNewer].
	Newer error

	objects int // the lines between the header and the trailer
	counts  map[state.Kind]int
	sealed  []state.Spec
}

// Len returns the number of objects.
func (b *Backup) Len() (n int) {
	for _, count := range b.Counts() {
		n += count
	}
	return n
}

// Counts returns the number of objects of each kind.
func (b *Backup) Counts() map[state.Kind]int {
	out := maps.Clone(b.counts)
	delete(out, wrappedDeployment)
	delete(out, wrappedSettled)
	return out
}

// Of reports whether the backup was taken from v's cluster, under its current id or a former id.
func (b *Backup) Of(v *state.View) bool {
	for _, id := range append([]string{v.ClusterID}, v.FormerIDs...) {
		if id == b.ClusterID {
			return true
		}
	}
	return false
}

// Contents holds what a backup restores.
type Contents struct {
	Specs    []state.Spec
	Deployed []state.Deployed
	Settled  state.SettledGuards
}

// Open returns the backup's contents with their secrets decrypted. Secrets that the state stores encrypted are instead
// encrypted with the keyring's primary key. The error wraps [ErrKey], [ErrNewer] or [ErrDamaged].
func (b *Backup) Open(keyring *seal.Keyring) (Contents, error) {
	if b.Newer != nil {
		return Contents{}, b.Newer
	}
	out := Contents{Deployed: slices.Clone(b.Deployed), Settled: b.Settled}
	for _, s := range b.sealed {
		if err := b.addOpened(&out, s, keyring); err != nil {
			return Contents{}, err
		}
	}
	return out, nil
}

// addOpened adds an object of the file to out, or the contents of a wrapper.
func (b *Backup) addOpened(out *Contents, s state.Spec, keyring *seal.Keyring) error {
	plain, err := b.openSpec(s, keyring)
	if err != nil {
		return err
	}
	if text, ok := wrappedText(plain); ok {
		w, err := b.unwrap(text)
		if err != nil {
			return err
		}
		if w.Settled != nil {
			out.Settled = w.Settled
			return nil
		}
		if w.Deployed != nil {
			out.Deployed = append(out.Deployed, *w.Deployed)
			return nil
		}
		if plain, s, err = w.specs(); err != nil {
			return err
		}
	}
	if plain, err = resealSpec(plain, s, keyring); err != nil {
		return err
	}
	plain.Normalize()
	if err := validate(plain); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	out.Specs = append(out.Specs, plain)
	return nil
}

// Specs returns only the objects of [Backup.Open].
func (b *Backup) Specs(keyring *seal.Keyring) ([]state.Spec, error) {
	contents, err := b.Open(keyring)
	return contents.Specs, err
}

// KeepCiphertexts gives each secret that is unchanged in v its ciphertext from v. The state compares ciphertexts, so a
// restore would otherwise replace the object, and end the sessions of a provider.
func (c Contents) KeepCiphertexts(v *state.View, keyring *seal.Keyring) {
	for i, s := range c.Specs {
		stored := v.Get(s.Kind(), s.ObjectID())
		if stored == nil || len(state.SecretsOf(s)) == 0 {
			continue
		}
		copied, secrets := withSecrets(s)
		_, storedSecrets := withSecrets(stored.Spec())
		for _, secret := range secrets {
			for _, was := range storedSecrets {
				if secret.inState && secret.equals(was, keyring) {
					*secret.text = *was.text
				}
			}
		}
		c.Specs[i] = copied
	}
}

// equals reports whether two encrypted secrets have the same purpose and plaintext. One that cannot be decrypted equals
// none, so a restore replaces it.
func (h secretText) equals(other secretText, keyring *seal.Keyring) bool {
	if h.purpose != other.purpose {
		return false
	}
	plain, err := keyring.Open(h.purpose, *h.text)
	otherPlain, otherErr := keyring.Open(other.purpose, *other.text)
	return err == nil && otherErr == nil && bytes.Equal(plain, otherPlain)
}

// resealSpec returns a copy of the decrypted spec plain, with the secrets re-encrypted that the replicated state keeps
// in encrypted form. The second argument is the same object as it appears in the backup.
func resealSpec(plain, was state.Spec, keyring *seal.Keyring) (state.Spec, error) {
	copied, secrets := withSecrets(plain)
	_, before := withSecrets(was)
	for i, secret := range secrets {
		if !secret.inState || *secret.text == "" {
			continue
		}
		if keyOf(*before[i].text) == keyring.KeyID() {
			*secret.text = *before[i].text // reuse the ciphertext so that restoring an identical object changes nothing
			continue
		}
		text, err := keyring.Seal(secret.purpose, []byte(*secret.text))
		if err != nil {
			return nil, err
		}
		*secret.text = text
	}
	return copied, nil
}

func keyOf(sealed string) string {
	id, err := seal.KeyOf(sealed)
	if err != nil {
		return ""
	}
	return id
}

// openSpec returns a copy of s with all secrets decrypted.
func (b *Backup) openSpec(s state.Spec, keyring *seal.Keyring) (state.Spec, error) {
	copied, secrets := withSecrets(s)
	for _, secret := range secrets {
		if *secret.text == "" || b.SealedWith == "" {
			continue
		}
		if err := secret.open(s, keyring); err != nil {
			return nil, err
		}
	}
	return copied, openUserinfo(copied, keyring)
}

// open replaces an encrypted secret of the object s with its plaintext.
func (h secretText) open(s state.Spec, keyring *seal.Keyring) error {
	plain, err := keyring.Open(h.purpose, *h.text)
	switch {
	case errors.Is(err, seal.ErrUnknownKey):
		return fmt.Errorf("%w: %w", ErrKey, err)
	case err != nil:
		return fmt.Errorf("%w: %s %q: %w", ErrDamaged, s.Kind(), s.ObjectID(), err)
	}
	*h.text = string(plain)
	return nil
}

// secretText points to one secret in an object. Its purpose string is authenticated during encryption, which binds the
// ciphertext to that object and field.
type secretText struct {
	text    *string
	pointer string // JSON Pointer of the secret's field
	purpose string
	inState bool // the secret is encrypted in the replicated state too, not only in backups
}

// withSecrets returns a copy of s and pointers to the copy's secrets. The purpose strings that it builds are
// authenticated during encryption, so changing them would make existing backups unreadable.
func withSecrets(s state.Spec) (copied state.Spec, secrets []secretText) {
	copied = state.Clone(s)
	for _, f := range state.SecretsOf(copied) {
		purpose := fmt.Sprintf("backup %s %s %s", s.Kind(), s.ObjectID(), f.Name)
		if f.Sealed {
			purpose = seal.Purpose(string(s.Kind()), s.ObjectID(), f.Pointer[1:])
		}
		for _, text := range f.Texts {
			secrets = append(secrets, secretText{text, f.Pointer, purpose, f.Sealed})
		}
	}
	return copied, secrets
}
