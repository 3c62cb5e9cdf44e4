package cmdutil

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/base/osutil"
	"limitd/internal/policy"
)

const maxPolicyFiles = 1000

// OpenInput opens a file, or standard input for "-", and returns its name for messages.
func OpenInput(cmd *cobra.Command, file string) (io.ReadCloser, string, error) {
	if file == "-" {
		return io.NopCloser(cmd.InOrStdin()), "standard input", nil
	}
	f, err := os.Open(file)
	return f, file, err
}

// policyPaths replaces a directory with the TOML files directly in it, except hidden ones.
func policyPaths(path string) (paths []string, err error) {
	if info, err := os.Stat(path); path == "-" || err != nil || !info.IsDir() {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, osutil.Cause(err))
	}
	for _, e := range entries {
		if name := e.Name(); strings.EqualFold(filepath.Ext(name), ".toml") && name[0] != '.' {
			paths = append(paths, filepath.Join(path, name))
		}
	}
	if paths == nil {
		return nil, fmt.Errorf("%s has no .toml file; subdirectories are not read", path)
	}
	return paths, nil
}

// ReadPolicyFiles reads the files and directories that args name.
func ReadPolicyFiles(cmd *cobra.Command, args []string) (files []policy.File, err error) {
	size := 0
	for _, arg := range args {
		paths, err := policyPaths(arg)
		if err != nil {
			return nil, err
		}
		if len(files)+len(paths) > maxPolicyFiles {
			return nil, fmt.Errorf("there are more than %d files with %s; put several policies in one", maxPolicyFiles, arg)
		}
		for _, path := range paths {
			f, err := readPolicyFile(cmd, path)
			if err != nil {
				return nil, err
			}
			if size += len(f.Text); size > policy.MaxDocument && len(files) > 0 {
				return nil, fmt.Errorf("with %s, the files have more than %d bytes; keep per-customer limits in overrides", f.Name, policy.MaxDocument)
			}
			files = append(files, f)
		}
	}
	return files, nil
}

func readPolicyFile(cmd *cobra.Command, path string) (f policy.File, err error) {
	in, name, err := OpenInput(cmd, path)
	if f.Name = name; err == nil {
		defer in.Close()
		f.Text, err = io.ReadAll(io.LimitReader(in, policy.MaxDocument+1))
	}
	if err != nil {
		return f, fmt.Errorf("cannot read %s: %w", name, osutil.Cause(err))
	}
	return f, nil
}

// LoadPolicies reads and validates a document from files and directories.
func LoadPolicies(cmd *cobra.Command, args ...string) ([]byte, *policy.Document, error) {
	files, err := ReadPolicyFiles(cmd, args)
	if err != nil {
		return nil, nil, err
	}
	return CompilePolicies(cmd, policy.File{}, files)
}

// CompilePolicies merges files into base, which may be empty. A single file keeps its text.
// It prints each problem as FILE:LINE: text.
func CompilePolicies(cmd *cobra.Command, base policy.File, files []policy.File) (text []byte, doc *policy.Document, err error) {
	name := "the combination of these files"
	if len(files) == 1 && base.Name == "" {
		name, text = files[0].Name, files[0].Text
		doc, err = policy.Parse(text)
	} else {
		text, doc, err = policy.Join(base, files)
	}
	report := func(problems policy.Problems, kind string) {
		for _, p := range problems {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s:%d: %s%s\n", cmp.Or(p.File, name), p.Line, kind, p.Text())
		}
	}
	if problems, ok := errors.AsType[policy.Problems](err); ok {
		report(problems, "")
		err = InvalidDocument{name, problems}
	}
	if err == nil {
		report(doc.Warnings, "warning: ")
	}
	return text, doc, err
}

// InvalidDocument is the error for a policy document with problems.
type InvalidDocument struct {
	name     string
	Problems policy.Problems
}

func (e InvalidDocument) Error() string { return e.name + " is not a valid policy document" }
