package main

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/password"
)

// newUser returns the value for --add-user. The argument is NAME:HASH, or NAME to prompt for the password.
func (a *app) newUser(cmd *cobra.Command, arg string) ([]api.UserInput, error) {
	name, hash, hasHash := strings.Cut(arg, ":")
	if name == "" {
		return nil, usagef("--add-user requires a user name")
	}
	if hasHash {
		if err := checkPassword(hash); err != nil {
			return nil, usagef("--add-user takes NAME or NAME:HASH, not a password; use --add-user %s to be prompted for the password", name)
		}
		return []api.UserInput{{Name: name, PasswordHash: hash}}, nil
	}
	secret, err := a.askSecret(cmd.Context(), "password for "+name)
	if err != nil {
		return nil, err
	}
	if hash, err = password.New(secret); err != nil {
		return nil, usagef("%w", err)
	}
	return []api.UserInput{{Name: name, PasswordHash: hash}}, nil
}

// newKey returns the value for --add-key. The argument is NAME:HASH, or NAME to generate a key for printNewKey.
func (a *app) newKey(arg string) ([]api.KeyInput, error) {
	name, hash, hasHash := strings.Cut(arg, ":")
	switch {
	case name == "":
		return nil, usagef("--add-key requires a name for the key")
	case !hasHash:
		key := rand.Text()
		hash = keyHash(key)
		a.keyNotice = fmt.Sprintf("API key for %s (shown only once): %s\n", name, key)
	case checkKey(hash) != nil:
		return nil, usagef("--add-key takes NAME or NAME:HASH, not a key; hash an existing key with `lbctl hash %s --given-key`", name)
	}
	return []api.KeyInput{{Name: name, Hash: hash}}, nil
}

// printNewKey prints the key that --add-key generated, unless the exit code shows that the cluster did not store the key.
func (a *app) printNewKey(code int) {
	switch code {
	case exitUsage, exitNotFound, exitConflict, exitAuth, exitNoLeader, exitInvalid:
	default:
		fmt.Fprint(a.stderr, a.keyNotice)
	}
}
