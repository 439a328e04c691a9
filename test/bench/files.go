package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
)

const filesPart = "files"

var filesMarks = marks{"<!-- files: begin, written by make bench -->", "<!-- files: end -->"}

// forFiles returns the configuration that selects only the workloads with files.
func (c Config) forFiles() Config {
	c.Part = filesPart
	if c.Only.String() == "" {
		c.Only = regexp.MustCompile("^file-")
	}
	return c
}

// filesWorkloads returns the workloads in which the proxy serves files from its disk.
func filesWorkloads() []workload {
	return []workload{
		{ID: "file-small", Name: "File of 4 KiB", Path: "/files/small.bin", Conns: 64, Expect: smallFile, Feature: withFiles},
		{ID: "file-large", Name: "File of 1 MiB", Path: "/files/large.bin", Conns: 16, Expect: large, Feature: withFiles},
		{ID: "file-large-tls", Name: "File of 1 MiB, TLS", Path: "/files/large.bin", Conns: 16, Expect: large, TLS: true, Feature: withFiles},
	}
}

const smallFile = 4 << 10

// writeFiles creates a document root for filesWorkloads. It is outside the scratch directory, which nginx's workers may
// have no permission to enter.
func writeFiles() (root string, err error) {
	root, err = os.MkdirTemp("", "lbnode-bench-")
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "files")
	return root, errors.Join(
		os.Chmod(root, 0o755),
		os.Mkdir(dir, 0o755),
		os.WriteFile(filepath.Join(dir, "small.bin"), bytes.Repeat([]byte("x"), smallFile), 0o644),
		os.WriteFile(filepath.Join(dir, "large.bin"), bytes.Repeat([]byte("x"), large), 0o644),
	)
}
