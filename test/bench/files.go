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
		{ID: "file-small-1", Name: "File of 4 KiB, six directories deep, 1 connection", Path: smallFilePath, Conns: 1, Expect: smallFile, Feature: withFiles},
		{ID: "file-small-32", Name: "File of 4 KiB, six directories deep, 32 connections", Path: smallFilePath, Conns: 32, Expect: smallFile, Feature: withFiles},
		{ID: "file-large", Name: "File of 1 MiB", Path: "/files/large.bin", Conns: 16, Expect: large, Feature: withFiles},
		{ID: "file-large-tls", Name: "File of 1 MiB, TLS", Path: "/files/large.bin", Conns: 16, Expect: large, TLS: true, Feature: withFiles},
	}
}

const (
	smallFile     = 4 << 10
	smallFilePath = "/files/a/b/c/small.bin" // six directories deep, counting /tmp and the document root
)

// writeFiles creates a document root for filesWorkloads. It is outside the scratch directory, which nginx's workers may
// have no permission to enter.
func writeFiles() (root string, err error) {
	root, err = os.MkdirTemp("", "lbnode-bench-")
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "files")
	deep := filepath.Join(root, smallFilePath)
	return root, errors.Join(
		os.Chmod(root, 0o755),
		os.MkdirAll(filepath.Dir(deep), 0o755),
		os.WriteFile(deep, bytes.Repeat([]byte("x"), smallFile), 0o644),
		os.WriteFile(filepath.Join(dir, "large.bin"), bytes.Repeat([]byte("x"), large), 0o644),
	)
}
