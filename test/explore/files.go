//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// fileContent returns what a file contains in a release. The name is the path under which a node serves it.
func fileContent(name string, release int) []byte {
	size := 2000
	if strings.HasSuffix(name, ".bin") {
		size = 70_000
	}
	if strings.Contains(name, "/media/") {
		release = 1
	}
	return content(fmt.Sprintf("%s %d", name, release), size)
}

// onNode returns the place of one of the lane's directories on a node's disk.
func (l *lane) onNode(n *node, name string) string { return n.path(l.site.Directory(name)) }

func (l *lane) writeTree(dir, servedAs string, release int) error {
	for _, prefix := range plan.Prefixes {
		if err := os.MkdirAll(dir+prefix, 0o755); err != nil {
			return err
		}
		for _, name := range plan.FileNames {
			served := filepath.Join(l.site.Directory(servedAs), prefix, name)
			if err := os.WriteFile(filepath.Join(dir, prefix, name), fileContent(served, release), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// link switches the link "current" as docs/guides/files.md describes.
func (l *lane) link(n *node, target string) error {
	if err := os.Symlink(target, l.onNode(n, "next")); err != nil {
		return err
	}
	return os.Rename(l.onNode(n, "next"), l.onNode(n, "current"))
}

func releaseDir(release int) string { return fmt.Sprint("releases/", release) }

func (l *lane) writeRelease(release int) error {
	var errs []error
	for _, n := range l.lab.nodes {
		errs = append(errs, l.writeTree(l.onNode(n, releaseDir(release)), "current", release), l.link(n, releaseDir(release)))
	}
	return errors.Join(errs...)
}

func (l *lane) writeFiles() error {
	errs := []error{l.writeRelease(1)}
	for _, n := range l.lab.nodes {
		errs = append(errs, l.writeTree(l.onNode(n, "media"), "media", 1), os.Mkdir(l.onNode(n, "empty"), 0o755))
	}
	return errors.Join(errs...)
}

func (l *lane) release(plan.Step) bool {
	after := l.site.Clone()
	after.Release++
	l.timeline.begin(after)
	l.lab.must(l.writeRelease(after.Release))
	l.settle(after)
	l.check()
	return true
}

// loseFiles points the link "current" to the wrong place for a while.
func (l *lane) loseFiles(s plan.Step) bool {
	nodes := l.lab.nodes
	target := "nowhere"
	switch s.With {
	case "missing-on-node":
		nodes = nodes[s.Node%len(nodes):][:1]
	case "emptied":
		target = "empty"
	}
	end := l.lab.troubles.begin(broken, l.site.Directory("current"))
	for _, n := range nodes {
		l.lab.must(l.link(n, target))
	}
	l.watchOutage(s, "files-"+s.With)
	for _, n := range nodes {
		l.lab.must(l.link(n, releaseDir(l.site.Release)))
	}
	end(time.Second)
	return true
}
