package jwks

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// maxSavedAge limits how long a saved key set is trusted, because the issuer may have revoked its keys in the meantime.
const maxSavedAge = 24 * time.Hour

// savedSet is the path of a file with the last good key set of a source. A restarted node uses the file if its first fetch fails. The
// zero value saves nothing.
type savedSet string

func savedSetIn(dir string, src Source) savedSet {
	if dir == "" {
		return ""
	}
	return savedSet(filepath.Join(dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte(src.URL+"\x00"+src.CA)))))
}

// save writes the keys and deletes outdated key sets. The write need not be atomic, because load rejects a truncated file.
func (s savedSet) save(keys []jose.JSONWebKey) error {
	if s == "" {
		return nil
	}
	b, err := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(string(s)), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(string(s), b, 0o600); err != nil {
		return errors.Join(err, os.Remove(string(s))) // delete the old file, because it may hold keys that the issuer has revoked
	}
	return deleteOutdated(filepath.Dir(string(s)))
}

// deleteOutdated deletes the key sets in dir that are too old to be loaded, such as those of issuers that are no longer configured.
func deleteOutdated(dir string) error {
	entries, errs := os.ReadDir(dir)
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && filepath.Ext(e.Name()) == ".json" && time.Since(info.ModTime()) > maxSavedAge {
			err = os.Remove(filepath.Join(dir, e.Name()))
		}
		if !errors.Is(err, fs.ErrNotExist) { // a concurrent fetch may have deleted the file
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// load returns the saved keys, or nil if there are none or they are too old.
func (s savedSet) load() ([]jose.JSONWebKey, error) {
	info, err := os.Stat(string(s))
	if errors.Is(err, fs.ErrNotExist) || err == nil && time.Since(info.ModTime()) > maxSavedAge {
		return nil, nil
	}
	b, err := os.ReadFile(string(s))
	if err != nil {
		return nil, err
	}
	return parse(b)
}
