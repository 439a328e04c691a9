package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// maxKeyFile is the maximum number of bytes read from a key file.
const maxKeyFile = 64 << 10

func (a *app) keyCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "key", Aliases: []string{"keys"}, Short: "List and rotate the cluster key", Args: cobra.ArbitraryArgs, RunE: requireSubcommand,
		Long: `The nodes of a cluster share a secret key. Anyone who has it can join the cluster and read its traffic. To rotate the key
without downtime, install a new key, use it, and remove the old one. Keys are identified by a fingerprint and are never shown.
Each node stores them in the file cluster-keys in its data directory; a copy of that file is the key file for a new node.`,
	}
	cmd.AddCommand(a.keyListCmd(), a.keyInstallCmd(),
		a.keyChangeCmd("use KEY", "Switch every node to an installed key",
			"proceed even if a node does not respond; it gets the key when it returns", http.MethodPost, "in use"),
		a.keyChangeCmd("remove KEY", "Remove an unused key from every node",
			"proceed even if this may be a node's only key; that node will not be able to rejoin automatically", http.MethodDelete, "removed"))
	return cmd
}

func (a *app) keyListCmd() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls", "show"}, Short: "Show which nodes have which keys", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := a.get(cmd.Context(), "/cluster/keys", nil)
			if err != nil {
				return err
			}
			keys, err := client.Decode[api.ClusterKeys](resp)
			if err != nil {
				return err
			}
			switch a.output {
			case formatJSON, formatYAML:
				return a.emitDocument(resp.Body)
			case formatName:
				for _, k := range keys.Keys {
					fmt.Fprintln(a.stdout, sanitize(k.ID))
				}
				return nil
			}
			printTable(a.stdout, []column[api.ClusterKey]{
				{head: "KEY", cell: func(k api.ClusterKey) string { return k.ID }},
				{head: "IN-USE", cell: func(k api.ClusterKey) string { return yesNo(k.InUse) }},
				{head: "ACCEPTED-BY", cell: func(k api.ClusterKey) string { return strings.Join(k.Nodes, ",") }},
				{head: "USED-BY", cell: func(k api.ClusterKey) string { return strings.Join(k.UsedBy, ",") }},
			}, keys.Keys, a.output == formatWide)
			if len(keys.Silent) > 0 {
				a.notef("no response from %s", sanitize(strings.Join(keys.Silent, ", ")))
			}
			return nil
		},
	}
}

func (a *app) keyInstallCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "install", Aliases: []string{"add"}, Short: "Install an additional key on every node", Args: noArgs,
		Long: `Install an additional key on every node. Without --file, the cluster generates one. If the key is already installed, it is sent
to the nodes that lack it.`,
	}
	file := cmd.Flags().String("file", "", "file with the key, as printed by lbctl keygen; - reads standard input")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		r := client.Request{Method: http.MethodPost, Path: "/cluster/keys"}
		if *file != "" {
			key, err := a.readKey(*file)
			if err != nil {
				return err
			}
			if r.Body, err = json.Marshal(api.InstallKeyInput{Key: key}); err != nil {
				return err
			}
			if a.dry { // --dry prints the request, which must not reveal the key
				r.Body = nil
			}
		}
		return a.changeKey(cmd, r, "installed")
	}
	return cmd
}

// readKey reads a key file that must contain exactly one key.
func (a *app) readKey(file string) (string, error) {
	in := a.stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", usagef("--file: %w", err)
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, maxKeyFile))
	if err != nil {
		return "", usagef("--file %s: %w", file, err)
	}
	var keys []string
	for line := range bytes.Lines(b) {
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' {
			keys = append(keys, string(line))
		}
	}
	if len(keys) != 1 {
		return "", usagef("--file %s contains %d keys, but must contain exactly one", file, len(keys))
	}
	return keys[0], nil
}

func (a *app) keyChangeCmd(use, short, forceUsage, method, done string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: wantArgs(1, 1, "KEY")}
	force := cmd.Flags().BoolP("force", "f", false, forceUsage)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r := client.Request{Method: method, Path: client.Path("cluster", "keys", args[0])}
		if method == http.MethodPost {
			r.Path = client.Path("cluster", "keys", args[0], "use")
		}
		if *force {
			r.Query = url.Values{"force": {"true"}}
		}
		return a.changeKey(cmd, r, done)
	}
	return cmd
}

// changeKey sends a key change and reports the nodes that did not confirm it.
func (a *app) changeKey(cmd *cobra.Command, r client.Request, done string) error {
	resp, err := a.do(cmd.Context(), r)
	if err != nil {
		return err
	}
	k, err := client.Decode[api.KeyChange](resp)
	if err != nil {
		return err
	}
	switch a.output {
	case formatJSON, formatYAML:
		if err := a.emitDocument(resp.Body); err != nil {
			return err
		}
	case formatName:
		fmt.Fprintln(a.stdout, sanitize(k.ID))
	default:
		fmt.Fprintf(a.stdout, "key %s: %s on %s\n", sanitize(k.ID), done, sanitize(strings.Join(k.Confirmed, ", ")))
	}
	if len(k.Unconfirmed) > 0 {
		a.notef("not confirmed by %s; a node that is down applies the change when it returns", sanitize(strings.Join(k.Unconfirmed, ", ")))
		return errIncomplete
	}
	return nil
}
