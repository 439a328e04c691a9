package conformance

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// All hosts of the lab are on one bridge, in 10.77.0.0/16 and fd77::/64.
const (
	labIP    = "10.77.0.254" // the tests, the control plane and the kubelet
	vipRange = "10.77.1.1-10.77.1.250"
	// The lab's own namespace answers on every address of bulkNet, so that large tests need no pods.
	bulkNet = "10.200.0.0/16"
)

var nodeIPs = []string{"10.77.0.1", "10.77.0.2", "10.77.0.3"}

// ipv6 returns the IPv6 address of the host with the given IPv4 address.
func ipv6(address string) string { return netip.MustParseAddr("fd77::" + address).String() }

func runFile(name string) string { return filepath.Join(*runDir, name) }
func program(name string) string { return filepath.Join(*binDir, name) }

// setUpNetwork mounts the file systems that ip netns needs, and creates the bridge.
func setUpNetwork() error {
	if err := errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""), syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")); err != nil {
		return fmt.Errorf("mount: %w", err)
	}
	// Without a fixed MAC address, the bridge changes its address as ports come and go.
	return ip("link set lo up",
		"link add br0 address 02:00:00:00:00:fe type bridge",
		"addr add "+labIP+"/16 dev br0",
		"addr add "+ipv6(labIP)+"/64 dev br0 nodad",
		"link set br0 up",
		"route add local "+bulkNet+" dev lo")
}

// addHost creates a network namespace with one interface on the bridge.
func addHost(name, address string) error {
	return ip("netns add "+name,
		"link add "+name+" type veth peer name eth0 netns "+name,
		"link set "+name+" master br0 up",
		"-n "+name+" link set lo up",
		"-n "+name+" addr add "+address+"/16 dev eth0",
		"-n "+name+" addr add "+ipv6(address)+"/64 dev eth0 nodad",
		"-n "+name+" link set eth0 up")
}

func ip(commands ...string) error {
	for _, c := range commands {
		if _, err := output(exec.Command("ip", strings.Fields(c)...)); err != nil {
			return err
		}
	}
	return nil
}

// output runs cmd and returns its standard output. The error includes the standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", cmd, err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), err
}

func openLog(name string) (*os.File, error) {
	return os.OpenFile(runFile(name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

// daemon starts a program in the background and appends its output to the named log.
func daemon(name string, args ...string) (*exec.Cmd, error) {
	f, err := openLog(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = f, f
	return cmd, cmd.Start()
}

// poll calls f until f succeeds. After three minutes, or when ctx ends, poll returns the last error.
func poll(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		err := f()
		if err == nil || !pause(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// pause waits for d, and reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("status %d", int(e)) }

// fetch sends a request and returns the response body. If host is not empty, it replaces the Host header.
func fetch(c *http.Client, method, url, host string) (string, error) {
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		return "", err
	}
	req.Host = host
	resp, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = statusError(resp.StatusCode)
	}
	return string(body), err
}

// selfSigned returns a certificate for the given host names and IP addresses, and its key, in PEM format.
func selfSigned(names ...string) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: names[0]}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 3, 0)}
	for _, name := range names {
		if address := net.ParseIP(name); address != nil {
			template.IPAddresses = append(template.IPAddresses, address)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalECPrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), err
}
