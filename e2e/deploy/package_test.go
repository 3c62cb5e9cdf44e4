//go:build deploy

package e2e

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"limitd/internal/testutil/testenv"
)

// TestDeployPublish runs the whole of `make dist`.
var makeDist = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("make", "-C", "..", "dist-packages", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+filepath.Join(tools.dir, "dist")).CombinedOutput()
})

// distFile returns the file with a suffix that `make dist` builds for this machine.
func distFile(t testing.TB, suffix string) string {
	t.Helper()
	if out, err := makeDist(); err != nil {
		t.Fatalf("make dist: %v\n%s", err, out)
	}
	files, _ := filepath.Glob(filepath.Join(tools.dir, "dist", "*"+suffix))
	if len(files) != 1 {
		t.Fatalf("make dist wrote %q for %s", files, suffix)
	}
	return files[0]
}

var setupDist = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("../.ci/setup-dist")
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

// distTool returns the path of a file that .ci/setup-dist fetches.
func distTool(t *testing.T, path string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "needs root")
	}
	for _, program := range []string{"micromamba", "mmdebstrap", "npm"} {
		testenv.Program(t, program)
	}
	dir, err := setupDist()
	if err != nil {
		t.Fatalf(".ci/setup-dist: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), path)
}

func TestDeployPackages(t *testing.T) {
	t.Parallel()
	deb, root := distFile(t, ".deb"), t.TempDir()
	toolOutput(t, root, "dpkg-deb", "-x", deb, ".")
	toolOutput(t, root, "tar", "-xzf", distFile(t, ".tar.gz"))
	toolOutput(t, "..", "make", "install", "PREFIX="+root+"/a prefix")
	version := strings.TrimSpace(toolOutput(t, root, "dpkg-deb", "-f", deb, "Version"))
	for _, bin := range []string{"/usr/bin/limitd", "/limitd", "/a prefix/bin/limitd"} {
		f, err := elf.Open(root + bin)
		if err != nil {
			t.Fatal(err)
		}
		if f.Section(".interp") != nil {
			t.Errorf("%s is not static", bin)
		}
		f.Close()
		if out := toolOutput(t, root, root+bin, "version"); !strings.HasPrefix(out, "limitd "+version+" ") {
			t.Errorf("%s prints %q; the package has version %s", bin, out, version)
		}
	}
	const unit, env = "/usr/lib/systemd/system/limitd.service", "/etc/limitd/limitd.env"
	const proxy = "/usr/lib/systemd/system/limitd-proxy.service"
	rpm := toolOutput(t, root, "rpm", "--dbpath", t.TempDir(), "-qp", "--scripts", "--qf", "[%{FILEMODES:octal} %{FILENAMES} %{FILEFLAGS:fflags}\n]", distFile(t, ".rpm"))
	for _, want := range []string{"755 /usr/bin/limitd", "644 " + unit, "600 " + env + " cn", "600 /etc/limitd/backup.env cn",
		"644 " + proxy, "600 /etc/limitd/proxy.env cn", "useradd"} {
		if !strings.Contains(rpm, want) {
			t.Errorf("the .rpm lacks %q:\n%s", want, rpm)
		}
	}
	const backup = "/usr/lib/systemd/system/limitd-backup"
	for _, service := range []string{root + unit, root + proxy, root + backup + ".service"} {
		// systemd-analyze wants the program to exist.
		if err := os.WriteFile(service, []byte(strings.ReplaceAll(readText(t, service), "=/usr/bin/limitd", "="+root+"/usr/bin/limitd")), 0o644); err != nil {
			t.Fatal(err)
		}
		toolOutput(t, root, "systemd-analyze", "verify", "--recursive-errors=no", service)
		toolOutput(t, root, "systemd-analyze", "security", "--offline=true", "--threshold=20", service)
	}
	toolOutput(t, root, "systemd-analyze", "verify", "--recursive-errors=no", root+backup+".timer")
}
