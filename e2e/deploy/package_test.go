//go:build deploy

package deploy

import (
	"debug/elf"
	"os"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

func TestDeployPackages(t *testing.T) {
	t.Parallel()
	deb, root := distFile(t, ".deb"), t.TempDir()
	framework.MustRun(t, root, "dpkg-deb", "-x", deb, ".")
	framework.MustRun(t, root, "tar", "-xzf", distFile(t, ".tar.gz"))
	pages.CheckLinks(t, root+"/README.md", root+"/usr/share/doc/limitd/README.md")
	pages.CheckLinks(t, strings.Fields(framework.MustRun(t, root, "find", root, "-name", "*.md"))...)
	shipped := strings.Fields(framework.MustRun(t, root+"/usr/share/doc/limitd", "find", ".", "-type", "f", "!", "-name", "copyright"))
	framework.MustRun(t, "../..", "git", append([]string{"ls-files", "--error-unmatch"}, shipped...)...)
	framework.MustRun(t, "../..", "make", "install", "PREFIX="+root+"/a prefix")
	version := strings.TrimSpace(framework.MustRun(t, root, "dpkg-deb", "-f", deb, "Version"))
	for _, bin := range []string{"/usr/bin/limitd", "/limitd", "/a prefix/bin/limitd"} {
		f, err := elf.Open(root + bin)
		if err != nil {
			t.Fatal(err)
		}
		if f.Section(".interp") != nil {
			t.Errorf("%s is not static", bin)
		}
		f.Close()
		if out := framework.MustRun(t, root, root+bin, "version"); !strings.HasPrefix(out, "limitd "+version+" ") {
			t.Errorf("%s prints %q; the package has version %s", bin, out, version)
		}
	}
	const unit, env = "/usr/lib/systemd/system/limitd.service", "/etc/limitd/limitd.env"
	const proxy = "/usr/lib/systemd/system/limitd-proxy.service"
	rpm := framework.MustRun(t, root, "rpm", "--dbpath", t.TempDir(), "-qp", "--scripts", "--qf", "[%{FILEMODES:octal} %{FILENAMES} %{FILEFLAGS:fflags}\n]", distFile(t, ".rpm"))
	for _, want := range []string{"755 /usr/bin/limitd", "644 " + unit, "600 " + env + " cn", "600 /etc/limitd/backup.env cn",
		"644 " + proxy, "600 /etc/limitd/proxy.env cn", "useradd"} {
		if !strings.Contains(rpm, want) {
			t.Errorf("the .rpm lacks %q:\n%s", want, rpm)
		}
	}
	const backup = "/usr/lib/systemd/system/limitd-backup"
	for _, service := range []string{root + unit, root + proxy, root + backup + ".service"} {
		// systemd-analyze wants the program to exist.
		if err := os.WriteFile(service, []byte(strings.ReplaceAll(framework.ReadText(t, service), "=/usr/bin/limitd", "="+root+"/usr/bin/limitd")), 0o644); err != nil {
			t.Fatal(err)
		}
		framework.MustRun(t, root, "systemd-analyze", "verify", "--recursive-errors=no", service)
		framework.MustRun(t, root, "systemd-analyze", "security", "--offline=true", "--threshold=20", service)
	}
	framework.MustRun(t, root, "systemd-analyze", "verify", "--recursive-errors=no", root+backup+".timer")
}
