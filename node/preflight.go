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
	"syscall"

	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
)

// Preflight returns every reason why a process with the settings cfg could not take over from the running process,
// before, as far as that can be known while the running process holds its ports and its data directory.
func Preflight(cfg config.Config, before *handover.Predecessor) error {
	b, briefed := briefingOf(before)
	if before == nil || b.Failure != "" {
		return nil
	}
	n := &Node{cfg: cfg, log: slog.New(slog.DiscardHandler), pairs: map[string]*tlsstore.Pair{}} // New logs the warnings
	if !briefed && n.buildState() == nil {
		b = briefingFrom(n.fsm.View())
	}
	err := n.checkFiles()
	if err == nil {
		err = checkAccessLogWritable(cfg.AccessLog)
	}
	return errors.Join(err, b.checkMemory(cfg, before), b.checkIdentity(cfg), b.checkMember(cfg), b.checkKeys(cfg), n.loadAccess(b.Tokens, b.ClusterID), b.checkPorts(cfg, before.Sockets))
}

func checkAccessLogWritable(path string) error {
	if path == config.AccessLogOff || path == config.AccessLogStdout {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return fmt.Errorf("--access-log: %w", err)
	}
	return f.Close()
}

// checkMemory rejects an upgrade for which the memory is too small, unless the running process has checked that.
func (b briefing) checkMemory(cfg config.Config, before *handover.Predecessor) error {
	if b.OtherMemory != nil {
		return nil
	}
	routes, others := fsm.ViewFile{Path: cfg.ViewFile()}.Count()
	return memory.CheckStart(memory.ReadLimits().Max, before.Memory(), routes, others)
}

// checkIdentity rejects settings that would start a different node.
func (b briefing) checkIdentity(cfg config.Config) error {
	if b.NodeID == "" || b.ClusterID == "" {
		return nil
	}
	if cfg.Name != "" && cfg.Name != b.NodeID {
		return fmt.Errorf("--name is %q, but this node is %q, and a node cannot be renamed; set --name %[2]s", cfg.Name, b.NodeID)
	}
	if cfg.DataDir == b.DataDir {
		return nil
	}
	old, oldErr := os.Stat(b.DataDir)
	now, err := os.Stat(cfg.DataDir)
	if err == nil && (errors.Is(oldErr, fs.ErrNotExist) && exists(cfg.DataDir, "identity.json") || oldErr == nil && os.SameFile(old, now)) {
		return nil // the directory was renamed, or has two names
	}
	return fmt.Errorf("--data-dir is %s, but this node's data is in %s; to move the data, stop the node and move the directory", cfg.DataDir, b.DataDir)
}

// checkMember rejects a version or settings with which the node could not remain a working member of its cluster.
func (b briefing) checkMember(cfg config.Config) error {
	if b.RemotePeer != "" && !cfg.ClusterExposed() {
		return fmt.Errorf("--cluster-addr is %s, which node %s on another host cannot reach; check that the settings file is complete, and set --cluster-addr to an address of this host", cfg.ClusterAddr, b.RemotePeer)
	}
	return b.checkProtocol(state.CommandProtocol)
}

// checkProtocol rejects a binary that cannot read the state, given the highest command protocol that it supports.
func (b briefing) checkProtocol(supported uint8) error {
	if b.Protocol > supported {
		return fmt.Errorf("the installed lbnode is too old for the cluster's state, which requires command protocol %d; install a newer version", b.Protocol)
	}
	return nil
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// checkKeys rejects a key file that would lock the node out of its cluster or make its secrets unreadable.
func (b briefing) checkKeys(cfg config.Config) error {
	keys, err := readKeys(nil, cfg.ClusterKeyFile)
	if err != nil || exists(cfg.DataDir, "cluster-keys") { // rotated keys override the key file
		return err
	}
	for id, why := range b.Keys {
		if !slices.ContainsFunc(keys, func(k transport.Key) bool { return k.Fingerprint() == id }) {
			return fmt.Errorf("--cluster-key-file %q does not contain the key %s, which %s; restore the key, and run `lbctl cluster key install` to replace it", cfg.ClusterKeyFile, id, why)
		}
	}
	return nil
}

// checkPorts returns an error for each listen address that could not be bound.
func (b briefing) checkPorts(cfg config.Config, inherited *listen.Sockets) error {
	var errs []error
	check := func(flag string, try func(addr string) error, addrs ...string) {
		for _, addr := range addrs {
			if addr == "" {
				continue
			}
			if err := try(addr); errors.Is(err, syscall.EADDRINUSE) {
				errs = append(errs, fmt.Errorf("cannot listen on %s %s: %w; choose another address, or restart the node if the node itself is using the port", flag, addr, err))
			} else if err != nil {
				errs = append(errs, fmt.Errorf("cannot listen on %s %s: %w", flag, addr, err))
			}
		}
	}
	proxy := listen.Config{Given: inherited, Virtual: func(ip netip.Addr) bool { return slices.Contains(b.VIPs, ip) }}
	check("--proxy-addr", proxy.CheckFree, cfg.ProxyAddrs...)
	check("--proxy-tls-addr", proxy.CheckFree, cfg.ProxyTLSAddrs...)
	check("--api-addr", listen.Config{Given: inherited}.CheckFree, cfg.APIAddr)
	check("--bbb-addr", listen.Config{Given: inherited}.CheckFree, cfg.BBBAddr)
	check("--cluster-addr", b.checkReleased, cfg.ClusterAddr)
	check("--dns-addr", b.checkReleased, cfg.DNSAddrs...)
	return errors.Join(errs...)
}

// checkReleased returns an error if addr could not be bound for TCP and UDP once the running process has released its
// ports.
func (b briefing) checkReleased(addr string) error {
	err := listen.Config{}.CheckFree(addr)
	if err == nil {
		var udp net.PacketConn
		if udp, err = net.ListenPacket("udp", addr); err == nil {
			return udp.Close()
		}
	}
	samePort := func(other string) bool { return portOf(other) == portOf(addr) }
	if errors.Is(err, syscall.EADDRINUSE) && (b.Released == nil || slices.ContainsFunc(b.Released, samePort)) {
		return nil
	}
	return err
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // the settings have been validated
	return port
}
