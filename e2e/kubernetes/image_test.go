//go:build linux && kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

const (
	repository = "registry.example.com/limitd"
	pauseImage = "registry.example.com/pause:1"
	released   = "4f0d017" // the commit of the first chart, and the tag of its image

	// The last release whose chart shares one ConfigMap, and whose image does not report its feature level.
	// Its source is in state("previous").
	previousCommit = "2d817c0"
	previousTag    = "0.5.0"

	// The first release whose image reports its feature level. Its source is in state("reporting").
	reportingCommit = "8577cc4"
	reportingTag    = "0.6.0"

	// The release that the guide returns to. Its source is in state("last").
	lastCommit = "7a2178a"
	lastTag    = "0.8.0"
	lastLevel  = 8
)

// The tags of this tree's image: the one that the guide installs, and the one that it upgrades to.
const installedTag, upgradedTag = "0.9.0", "0.9.1"

// sources returns the tree of each earlier image.
func sources() map[string]string {
	return map[string]string{released: state("source"), previousTag: state("previous"), reportingTag: state("reporting"), lastTag: state("last")}
}

// buildRelease builds this tree's image and chart as a release does, and the binary that the guides call.
func buildRelease(ctx context.Context) error {
	return run(ctx, "env", "PATH="+os.Getenv("PATH")+":"+tool("kubernetes/bin"),
		"make", "-C", "../..", "dist-image", "dist-chart", "install", "IMAGE="+repository, "DIST="+state("dist"), "PREFIX="+state("current"))
}

// buildStages does the work of each earlier Dockerfile's first stage, whose base image would need a registry.
func buildStages(ctx context.Context) error {
	const export = `git -C ../.. archive --prefix="$3"/ "$1" | tar -x -C "$2"`
	for dir, commit := range map[string]string{"source": released, "previous": previousCommit, "reporting": reportingCommit, "last": lastCommit} {
		if err := run(ctx, "bash", "-o", "pipefail", "-c", export, "-", commit, state(), dir); err != nil {
			return fmt.Errorf("a shallow clone needs git fetch --unshallow: %w", err)
		}
	}
	for name, source := range sources() {
		dockerfile, err := os.ReadFile(source + "/deploy/Dockerfile")
		if err != nil {
			return err
		}
		build := regexp.MustCompile(`(?m)^RUN (.*make install.*)`).FindSubmatch(dockerfile)
		_, last, ok := strings.Cut(string(dockerfile), "\nFROM scratch\n")
		if build == nil || !ok {
			return errors.New("the Dockerfile does not run make install and end with a stage from scratch")
		}
		script := `umask 022; cd "$1" && mkdir -p "$2/etc" && cp --parents /etc/ssl/certs/ca-certificates.crt "$2" && ` +
			strings.NewReplacer("/out", `"$2"/out`, "/state", `"$2"/state`).Replace(string(build[1]))
		if err := run(ctx, "sh", "-c", script, "-", source, state(name)); err != nil {
			return err
		}
		if err := writeFiles(state(name), map[string]string{"Dockerfile": "FROM scratch\n" + last}); err != nil {
			return err
		}
	}
	return nil
}

// buildImages builds the last stages into archives, which each machine imports.
func buildImages() error {
	err := writeFiles(state(), map[string]string{
		"policy.json":      `{"default": [{"type": "insecureAcceptAnything"}]}`,
		"pause/Dockerfile": "FROM scratch\nCOPY --from=build catatonit /\nUSER 65535:65535\nENTRYPOINT [\"/catatonit\", \"-P\"]\n",
	})
	build := func(name, stage, image string) string {
		return fmt.Sprintf("buildah --storage-driver=vfs build --signature-policy=%s --isolation=chroot --build-context=build=%s --tag=docker-archive:%s:%s %s",
			state("policy.json"), stage, state(name+".tar"), image, state(name))
	}
	return errors.Join(err, runAll(
		"mount -t tmpfs tmpfs /var/lib", // buildah's storage
		build("pause", tool("debian/usr/bin"), pauseImage),
		build(released, state(released), repository+":"+released),
		build(previousTag, state(previousTag), repository+":"+previousTag),
		build(reportingTag, state(reportingTag), repository+":"+reportingTag),
		build(lastTag, state(lastTag), repository+":"+lastTag),
	))
}

func importImages() error {
	const ctr = "ctr --namespace=k8s.io images "
	return runAll(
		ctr+"import "+state("pause.tar"),
		ctr+"import --base-name="+repository+" "+state("dist", "limitd_"+installedTag+"_image.tar"),
		ctr+"import "+state(released+".tar"),
		ctr+"import "+state(previousTag+".tar"),
		ctr+"import "+state(reportingTag+".tar"),
		ctr+"import "+state(lastTag+".tar"),
		ctr+"tag --force "+repository+":"+installedTag+" "+repository+":"+upgradedTag,
	)
}

// The packaged chart finds the image without any values.
func TestPackagedChart(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.sh("helm install limitd " + state("dist", "limitd_"+installedTag+"_chart.tgz") + " --wait")
	ns.awaitVoters(3)
	for i := range 3 {
		out := ns.sh(fmt.Sprintf("kubectl exec limitd-%d -- limitd take k 10/365d --json", i))
		ns.want(out, fmt.Sprintf(`"remaining": %d\b`, 9-i))
	}
}
