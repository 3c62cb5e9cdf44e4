package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"

	"limitd/proc"
)

// cellModule returns the library of redis-cell: the one that -redis-cell names, or else a build of its release on crates.io.
func (e *env) cellModule(ctx context.Context) (string, error) {
	if e.cell != "" {
		return e.cell, nil
	}
	const otherwise = "name libredis_cell.so with -redis-cell"
	if err := installed("cargo", "install Rust, or "+otherwise); err != nil {
		return "", err
	}
	dir := filepath.Join(e.dir, "redis-cell")
	out, err := exec.CommandContext(ctx, "cargo", "build", "--quiet", "--release", "--locked", "--package", "redis-cell",
		"--manifest-path", "bench/peers/redis-cell/Cargo.toml", "--target-dir", dir).CombinedOutput()
	if err != nil {
		return "", missing(fmt.Sprintf("redis-cell could not be built, so %s: %v: %.300s", otherwise, err, out))
	}
	return filepath.Join(dir, "release", "libredis_cell.so"), nil
}

// againstCell compares with CL.THROTTLE of redis-cell, on a Redis without persistence.
func (w workload) againstCell(ctx context.Context, e *env) (*result, error) {
	other := "redis-cell 0.2.2"
	if e.cell != "" {
		other = "redis-cell" // the module does not report its release
	}
	module, err := e.cellModule(ctx)
	if err != nil {
		return byRate.ratio(w.String(), other).lacks(err)
	}
	addrs, err := proc.FreeAddrs(1)
	if err != nil {
		return nil, err
	}
	server, err := startServer(filepath.Join(e.dir, "cell"), addrs[0], "--loadmodule", module)
	if err != nil {
		return nil, err
	}
	defer server.Kill()
	client := newClient(addrs[0])
	defer client.Close()
	err = proc.Await(ctx, "redis-server does not load "+module, readyPatience, func(ctx context.Context) error {
		return client.Do(ctx, anys(words("CL.THROTTLE check "+withRoom))...).Err()
	}, server)
	if err != nil {
		return nil, err
	}
	return w.against(ctx, e, other, e.toServers(w.plan(addrs[0], "CL.THROTTLE"), server))
}
