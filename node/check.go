package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/node/config"
)

// Check reads the files that cfg refers to, using the same code as [New], and returns every error that would prevent
// the node from starting. It logs warnings. Check writes nothing and opens no ports, so it is safe to run next to a
// live node, but it cannot tell whether ports are free or directories are writable.
func Check(cfg config.Config, log *slog.Logger) error {
	n := &Node{cfg: cfg, log: log, pairs: map[string]*tlsstore.Pair{}}
	_, keysErr := readKeys(nil, cfg.ClusterKeyFile)
	// A node starts even if these files are damaged, but it may have nothing to serve, or forget that it is drained.
	_, err := n.viewFile().Load()
	if err == nil {
		_, err = (&localStateFile{path: cfg.MarksFile()}).load()
	}
	if err == nil {
		err = n.buildState()
	}
	if err != nil {
		err = fmt.Errorf("--data-dir: %w", err)
	} else {
		err = n.buildAccess()
	}
	n.warnOfForeignAddrs()
	return errors.Join(keysErr, err, n.checkFiles())
}

// checkFiles checks the files and directories that the settings refer to, except for the data directory, the cluster key
// and the API token.
func (n *Node) checkFiles() error {
	cfg := n.cfg
	var errs []error
	note := func(_ any, err error) { errs = append(errs, err) }
	if cfg.TLSCertFile != "" {
		note(n.loadKeyPair("--tls", cfg.TLSCertFile, cfg.TLSKeyFile))
	}
	if cfg.B3scaleJWTSecretFile != "" {
		if _, err := readJWTSecret(nil, cfg.B3scaleJWTSecretFile); err != nil {
			errs = append(errs, fmt.Errorf("--b3scale-jwt-secret-file: %w", err))
		}
	}
	if cfg.RecordingsBucket != "" {
		note(n.recordingFiles())
	}
	note(readTraceHeaders(nil, cfg.Traces.HeadersFile))
	return errors.Join(append(errs, n.buildAPITLS(), checkHook(cfg.VIPHook), checkAccessLog(cfg.AccessLog),
		checkDir("--backup-dir", cfg.BackupDir), checkDir("--recordings-dir", cfg.RecordingsDir))...)
}

// checkDir returns an error unless path is a directory or does not exist yet.
func checkDir(flag, path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return fmt.Errorf("%s: %w", flag, err)
	case !info.IsDir():
		return fmt.Errorf("%s %s is a file, not a directory", flag, path)
	}
	return nil
}

func checkAccessLog(path string) error {
	if path == config.AccessLogOff || path == config.AccessLogStdout {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("--access-log %s is a directory, not a file", path)
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return fmt.Errorf("--access-log: %w", err)
	}
	return nil
}

// warnOfForeignAddrs warns about listen addresses that this host does not have, which suggests that the configuration
// was copied from another host. It is only a warning, because the check may run on a different machine.
func (n *Node) warnOfForeignAddrs() {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return
	}
	for _, addr := range slices.Concat(n.cfg.ProxyAddrs, n.cfg.ProxyTLSAddrs, n.cfg.DNSAddrs, []string{n.cfg.APIAddr, n.cfg.ClusterAddr}) {
		at, err := netip.ParseAddrPort(addr)
		ip := at.Addr()
		if err != nil || ip.IsUnspecified() || ip.IsLoopback() || n.fsm != nil && n.isVirtualIP(ip) {
			continue
		}
		if !slices.ContainsFunc(own, func(a net.Addr) bool { has, ok := a.(*net.IPNet); return ok && has.IP.Equal(ip.AsSlice()) }) {
			n.log.Warn("a listen address is not assigned to this host", "address", addr)
		}
	}
}
