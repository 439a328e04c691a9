// Command image packs lbnode and lbctl into a container image, without a daemon and without a base: the programs, the authorities that
// certificates are checked by, and a user. Docker, Podman, containerd and skopeo read the file.
//
//	image -arch ARCH -bin DIR -version VERSION -licences FILE -out FILE
//
// SOURCE_DATE_EPOCH is the time that it says it was made at.
package main

import (
	"encoding/pem"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	dataDir  = "/var/lib/lbnode"
	defaults = "/etc/lbnode-defaults.yaml" // not in /etc/lbnode, which operators mount over
	user     = 65532                       // as other images without a base have it
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	fs := flag.NewFlagSet("image", flag.ContinueOnError)
	arch := fs.String("arch", "amd64", "processor that the programs are for")
	bin := fs.String("bin", "bin", "directory of the programs")
	version := fs.String("version", "dev", "of the programs, and the image's tag")
	licences := fs.String("licences", "", "file with the licences of what is linked in")
	out := fs.String("out", "", "the image")
	if err := fs.Parse(args); err != nil {
		return err
	}
	files, err := content(*bin, *licences)
	if err != nil {
		return err
	}
	seconds, _ := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	image := image{arch: *arch, version: *version, created: time.Unix(seconds, 0).UTC(), files: files}
	f, err := os.Create(*out)
	if err != nil {
		return err
	}
	if err := image.write(f); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// content is all that the image has.
func content(bin, licences string) ([]file, error) {
	files := []file{
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:\nlbnode:x:%d:\n", user)},
		{name: strings.TrimPrefix(defaults, "/"), mode: 0o644, data: []byte("proxy-addr: [0.0.0.0:8080]\n")},
		{name: "etc/lbnode/", mode: 0o755},
		{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:0:root:/:/\nlbnode:x:%d:%d:lbnode:%s:/\n", user, user, dataDir)},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: authorities()},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
	}
	for _, p := range []string{"lbctl", "lbnode"} {
		b, err := os.ReadFile(filepath.Join(bin, p))
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: "usr/bin/" + p, mode: 0o755, data: b})
	}
	text, err := os.ReadFile(licences)
	if err != nil {
		return nil, err
	}
	return append(files,
		file{name: "usr/share/", mode: 0o755}, file{name: "usr/share/doc/", mode: 0o755}, file{name: "usr/share/doc/lbnode/", mode: 0o755},
		file{name: "usr/share/doc/lbnode/copyright", mode: 0o644, data: text},
		file{name: "var/", mode: 0o755}, file{name: "var/lib/", mode: 0o755},
		file{name: strings.TrimPrefix(dataDir, "/") + "/", mode: 0o700, owner: user},
	), nil
}

// authorities are those that Mozilla trusts, but for the ones that it trusts for some certificates only, which PEM cannot say.
func authorities() []byte {
	var out []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}
