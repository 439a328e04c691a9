package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// cpuProfile is the output of pprof -top.
type cpuProfile string

// share returns the part of the CPU time that a function and its callees have used. function is the end of its name.
func (p cpuProfile) share(function string) (float64, error) {
	const cumulative, name = 4, 5 // columns
	for line := range strings.Lines(string(p)) {
		words := strings.Fields(line)
		if len(words) > name && strings.HasSuffix(words[name], function) {
			percent, err := strconv.ParseFloat(strings.TrimSuffix(words[cumulative], "%"), 64)
			return percent / 100, err
		}
	}
	return 0, fmt.Errorf("the profile has no function %s", function)
}

// profile measures a workload on the first peer, which must be lbnode, and takes a CPU profile meanwhile.
func (l *lab) profile(ctx context.Context, w workload) (sample, cpuProfile, error) {
	defer l.stopAll()
	r, err := l.startPeer(ctx, l.peers[0], w)
	if err != nil {
		return sample{}, "", err
	}
	file := filepath.Join(l.dir, "cpu.pprof")
	saved := make(chan error, 1)
	go func() { saved <- saveProfile(ctx, r.site, file) }()
	s, err := l.measure(ctx, r, w, 0, turnWarm, api.MaxProfileSeconds*time.Second)
	if err := errors.Join(err, <-saved); err != nil {
		return sample{}, "", err
	}
	top, err := exec.CommandContext(ctx, "go", "tool", "pprof", "-top", "-nodefraction=0", "-symbolize=none", file).CombinedOutput()
	if err != nil {
		return sample{}, "", fmt.Errorf("pprof: %w\n%s", err, top)
	}
	return s, cpuProfile(top), nil
}

// saveProfile writes the longest CPU profile that a node offers to a file.
func saveProfile(ctx context.Context, s site, file string) error {
	a := admin{base: "http://" + local(s.API), http: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}}
	var debug api.Debug
	if err := a.do(ctx, http.MethodGet, fmt.Sprint("/debug?cpu_seconds=", api.MaxProfileSeconds), nil, &debug); err != nil {
		return err
	}
	for _, node := range debug.Nodes {
		for _, f := range node.Files {
			switch {
			case f.Name != "cpu.pprof":
			case f.Error != "":
				return errors.New(f.Error)
			default:
				return os.WriteFile(file, f.Data, 0o644)
			}
		}
	}
	return errors.New("the node sent no CPU profile")
}
