//go:build deploy

package deploy

import (
	"debug/elf"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

// startRegistry runs a registry with TLS for the user "owner", whose password is "secret".
func startRegistry(t *testing.T) (address, caFile string) {
	program := distTool(t, "registry/usr/bin/docker-registry")
	dir := t.TempDir()
	ca := testcert.NewCA(dir, "ca")
	cert := ca.Issue("tls", time.Now().Add(time.Hour), "127.0.0.1")
	address = framework.Addr(framework.ReservePorts(t, 1)[0])
	users := framework.TempFile(t, "users", "owner:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n")
	config := framework.TempFile(t, "registry.yaml", fmt.Sprintf(`version: 0.1
log: {accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %q}}
auth: {htpasswd: {realm: test, path: %q}}
http: {addr: %q, tls: {certificate: %q, key: %q}}
`, dir, users, address, cert.CertFile, cert.KeyFile))
	framework.LaunchProgram(t, program, nil, dir, "registry", "serve", config).AwaitLog("listening on")
	return address, ca.CertFile
}

// The release workflow's commands put the image and the chart where users can pull them.
func TestDeployPublish(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"buildah", "skopeo", "helm"} {
		testenv.Program(t, program)
	}
	registry, ca := startRegistry(t)
	image := registry + "/owner/limitd"
	dist := t.TempDir()
	framework.MustRun(t, "../..", "make", "dist", "DIST="+dist, "IMAGE="+image, "PLATFORMS=linux/amd64 linux/arm64")
	version := strings.Fields(framework.MustRun(t, dist, framework.Binary, "version"))[1]
	prefix := filepath.Join(dist, "limitd_"+version)

	// The clients get nothing of the user's, such as a proxy or credentials.
	env := []string{"-i", "PATH=" + distTool(t, "syft/bin") + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "SSL_CERT_FILE=" + ca,
		"REGISTRY_USER=owner", "REGISTRY_PASSWORD=secret"}
	client := func(argv ...string) string { return framework.MustRun(t, ".", "env", append(env, argv...)...) }
	refused := func(want string, argv ...string) {
		out, err := exec.Command("env", append(env, argv...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%q: %v, want %q:\n%s", argv, err, want, out)
		}
	}
	const publish = "../../deploy/publish.sh"
	refused("the chart names another image", publish, dist, registry+"/other")
	refused("invalid username/password", "REGISTRY_PASSWORD=wrong", publish, dist, image)
	client(publish, dist, image)

	// Three packages, a layer and an SBOM for each architecture, the image, the chart, their digests and two SDKs.
	built, _ := filepath.Glob(filepath.Join(dist, "limitd*"))
	sums := framework.MustRun(t, dist, "sha256sum", "-c", "SHA256SUMS")
	if len(built) != 15 || strings.Count(sums, ": OK") != len(built) {
		t.Errorf("the files %q have the checksums:\n%s", built, sums)
	}
	installAsTheGuideSays(t, dist)
	digest := regexp.MustCompile(`@sha256:\w+`).FindString(framework.ReadText(t, prefix+"_digests.txt"))
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		dir := t.TempDir()
		client("skopeo", "--override-arch", arch, "copy", "--src-creds", "owner:secret", "docker://"+image+digest, "dir:"+dir)
		unpackImage(t, dir, machine)
		framework.MustRun(t, dir, "tar", "-xzf", prefix+"_linux_"+arch+".tar.gz", "limitd")
		framework.MustRun(t, dir, "cmp", "limitd", "usr/bin/limitd")
		sbom := framework.ReadText(t, prefix+"_image_"+arch+".spdx.json")
		for _, module := range []string{"github.com/hashicorp/raft", "stdlib"} {
			if !strings.Contains(sbom, "pkg:golang/"+module+"@") {
				t.Errorf("the SBOM for %s lacks %s", arch, module)
			}
		}
	}
	objects := client("helm", "template", "limitd", "oci://"+image+"/charts/limitd", "--version", version,
		"--username", "owner", "--password", "secret", "--set", "existingSecret=limitd")
	if !strings.Contains(objects, fmt.Sprintf("image: %q", image+":"+version)) {
		t.Errorf("the published chart does not run the published image:\n%s", objects)
	}

	// The Kubernetes guide pushes the same image by hand.
	push := regexp.MustCompile(`skopeo copy .* docker://`).FindString(framework.ReadText(t, "../../docs/kubernetes.md")) + registry + "/own:1"
	client(strings.Fields(strings.Replace(push, "dist/", dist+"/", 1) + " --dest-creds owner:secret")...)
	client("skopeo", "inspect", "--raw", "--creds", "owner:secret", "docker://"+registry+"/own"+digest)

	framework.MustRun(t, dist, "truncate", "--size=-1", prefix+"_image.tar")
	refused("_image.tar: FAILED", publish, dist, image)
}

// unpackImage extracts the image that Skopeo has copied to dir, and checks its files.
func unpackImage(t *testing.T, dir string, machine elf.Machine) {
	var manifest struct{ Layers []struct{ Digest string } }
	if err := json.Unmarshal([]byte(framework.ReadText(t, dir+"/manifest.json")), &manifest); err != nil {
		t.Fatal(err)
	}
	for _, layer := range manifest.Layers {
		framework.MustRun(t, dir, "tar", "--numeric-owner", "-xf", strings.TrimPrefix(layer.Digest, "sha256:"))
	}
	modes := framework.MustRun(t, dir, "stat", "--printf=%u:%a ", "data", "tmp", "usr/bin/limitd", "etc/ssl/certs/ca-certificates.crt")
	if modes != "65532:755 0:1777 0:755 0:644 " {
		t.Errorf("/data, /tmp, the binary and the root certificates have the owners and modes %s", modes)
	}
	binary, err := elf.Open(dir + "/usr/bin/limitd")
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	if binary.Machine != machine {
		t.Errorf("the image for %v has a binary for %v", machine, binary.Machine)
	}
}

func installAsTheGuideSays(t *testing.T, dist string) {
	page := framework.ReadText(t, "../../docs/deploy.md")
	commands := regexp.MustCompile(`(?m)^    sha256sum .*\n(    .*\n)+`).FindString(page)
	const download = `cp "$0"/*_linux_amd64.tar.gz "$0/SHA256SUMS" .` + "\n"
	framework.MustRun(t, t.TempDir(), "sh", "-ec", download+commands+"limitd version; ls */examples/admin.sh */examples/gateways/nginx.conf", dist)
	for _, name := range regexp.MustCompile(`limitd[_-]\d[\w.-]*\.[a-z]+`).FindAllString(page, -1) {
		framework.MustRun(t, dist, "ls", name)
	}
}
