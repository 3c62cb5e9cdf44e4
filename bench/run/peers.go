package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// toolTime bounds the build of a program, with its modules fetched and compiled for the first time.
const toolTime = 20 * time.Minute

// missing says that a row cannot be measured, as something is not on this machine.
type missing string

func (m missing) Error() string { return string(m) }

// tool builds a program of a module below bench, once in a run.
func (e *env) tool(ctx context.Context, name, module, pkg string) (string, error) {
	program := filepath.Join(e.dir, "peer-"+name)
	if e.tools[name] {
		return program, nil
	}
	fmt.Printf("\nbuilding %s in bench/%s (minutes, the first time)\n", pkg, module)
	ctx, cancel := context.WithTimeout(ctx, toolTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, "go", "-C", filepath.Join("bench", module), "build", "-o", program, pkg).CombinedOutput()
	if ctx.Err() != nil {
		return "", fmt.Errorf("build %s: %w", pkg, ctx.Err())
	}
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		return "", missing(fmt.Sprintf("%s could not be built: %s (%v); `go -C bench/%s mod download` fetches what it needs", pkg, lines[len(lines)-1], err, module))
	}
	if e.tools == nil {
		e.tools = map[string]bool{}
	}
	e.tools[name] = true
	return program, nil
}

// installed finds a program, or says how to install it.
func installed(program, install string) error {
	if _, err := exec.LookPath(program); err != nil {
		return missing(fmt.Sprintf("%s is not there: %s", program, install))
	}
	return nil
}
