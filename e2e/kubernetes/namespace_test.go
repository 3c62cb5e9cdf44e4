//go:build linux && kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

const (
	chart   = "deploy/helm/limitd"
	image   = " --set image.repository=" + repository
	install = "helm install limitd " + chart + image
	upgrade = "helm upgrade limitd " + chart + " --reuse-values"
	nodes   = "--selector app.kubernetes.io/name=limitd,app.kubernetes.io/instance=limitd"

	// restartPods is a harmless change of the pod template.
	restartPods = " --set-string podAnnotations.restart=$RANDOM$RANDOM"
)

// namespace is an operator's shell, whose kubectl and helm use a Kubernetes namespace of their own.
type namespace struct {
	t    *testing.T
	name string
	dir  string // the working directory, with the repository's deploy in it
}

// namespaces numbers them, because a deleted one lingers.
var namespaces atomic.Int64

func newNamespace(t *testing.T) *namespace {
	if unavailable != nil {
		unavailable(t)
	}
	name := strings.ToLower(strings.TrimPrefix(filepath.Base(t.Name()), "Test"))
	ns := &namespace{t, fmt.Sprint(name, "-", namespaces.Add(1)), t.TempDir()}
	deploy, err := filepath.Abs("../../deploy")
	ns.must(errors.Join(err, os.Symlink(deploy, filepath.Join(ns.dir, "deploy"))))
	ns.sh(fmt.Sprintf(`cp %s kubeconfig
kubectl config set-context --current --namespace %s
kubectl create namespace %[2]s
kubectl label namespace %[2]s pod-security.kubernetes.io/enforce=restricted
kubectl wait --for=create serviceaccount/default`, state("kubeconfig"), ns.name))
	t.Cleanup(func() {
		if testenv.Failed(t) {
			out, _ := ns.try(`set +e; kubectl get pods,pvc,jobs -o wide; kubectl get events --sort-by=.lastTimestamp | tail -n 25
for pod in $(kubectl get pods -o name); do echo "== $pod"; kubectl logs --request-timeout=5s --tail=20 $pod; done`)
			t.Log(out)
		}
		ns.sh("kubectl delete namespace " + ns.name + " --wait=false")
	})
	return ns
}

func (ns *namespace) must(err error) {
	ns.t.Helper()
	if err != nil {
		ns.t.Fatal(err)
	}
}

// try runs a script up to its first failure, and returns its output followed by its messages.
// kubectl exec carries the two separately, so in one pipe a message could land in the middle of a line.
func (ns *namespace) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir = ns.dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(ns.dir, "kubeconfig"))
	cmd.WaitDelay = time.Second
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	out := strings.TrimSpace(strings.TrimSpace(stdout.String()) + "\n" + stderr.String())
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	markUsed(script)
	return out, nil
}

func (ns *namespace) sh(script string) string {
	ns.t.Helper()
	began := time.Now()
	out, err := ns.try(script)
	ns.must(err)
	if took := time.Since(began); took > 5*time.Second {
		ns.t.Logf("%.0f s: %.150q", took.Seconds(), script)
	}
	return out
}

// block returns a block of the guide.
func (ns *namespace) block(section, language string, words ...string) string {
	ns.t.Helper()
	text, err := guideText(section, language, words...)
	ns.must(err)
	return text
}

// follow runs the guide's commands, as they are printed.
func (ns *namespace) follow(section string, words ...string) string {
	ns.t.Helper()
	return ns.sh(ns.block(section, "sh", words...))
}

func (ns *namespace) write(name, text string) {
	ns.t.Helper()
	ns.must(writeFiles(ns.dir, map[string]string{name: text}))
}

func (ns *namespace) want(out string, patterns ...string) {
	ns.t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			ns.t.Fatalf("want %q in:\n%s", pattern, out)
		}
	}
}

// await repeats a script until it succeeds and its output matches, and returns that output.
func (ns *namespace) await(script, pattern string) (out string) {
	ns.t.Helper()
	ns.must(poll(3*time.Minute, func() (err error) {
		out, err = ns.try(script)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			err = fmt.Errorf("%s: want %q in:\n%s", script, pattern, out)
		}
		if err != nil {
			time.Sleep(time.Second) // kubectl is expensive
		}
		return err
	}))
	return out
}

// refused checks that a script fails for the given reasons, and changes nothing that pods run with.
func (ns *namespace) refused(script string, patterns ...string) string {
	ns.t.Helper()
	const snapshot = `kubectl get statefulset/limitd configmap/limitd secret/limitd --ignore-not-found -o jsonpath='{..metadata.generation} {..data}'`
	before := ns.sh(snapshot)
	out, err := ns.try(script)
	if err == nil {
		ns.t.Fatalf("%s succeeded:\n%s", script, out)
	}
	ns.want(out, patterns...)
	if after := ns.sh(snapshot); after != before {
		ns.t.Fatalf("%s failed, but changed\n%s\nto\n%s", script, before, after)
	}
	return out
}

// deployedRevision returns the revision that helm history marks as deployed.
func (ns *namespace) deployedRevision() string {
	ns.t.Helper()
	return ns.sh(`helm history limitd | awk -F '\t' '$3 ~ /^deployed/ { print $1 }'`)
}

// rollBack returns the guide's command for a rollback.
func (ns *namespace) rollBack(revision string) string {
	ns.t.Helper()
	return "REVISION=" + revision + "\n" + ns.block("Roll back", "sh")
}

// awaitVoters waits until the first n pods are ready, caught up, and the only voters.
func (ns *namespace) awaitVoters(n int) {
	ns.t.Helper()
	var pods string
	for i := range n {
		pods += fmt.Sprint(" limitd-", i)
	}
	ns.await("kubectl wait --for=condition=Ready --timeout=20s pod"+pods+"\nkubectl exec limitd-0 -- limitd cluster wait --timeout 20s"+pods+
		"\nkubectl exec limitd-0 -- limitd cluster status --json", fmt.Sprintf(`"voters": %d\b`, n))
}

func (ns *namespace) field(object, path string) string {
	ns.t.Helper()
	return ns.sh("kubectl get " + object + " -o jsonpath='{" + path + "}'")
}

func (ns *namespace) secret(name, key string) string {
	ns.t.Helper()
	return ns.sh("kubectl get secret " + name + " -o jsonpath='{.data." + key + "}' | base64 -d")
}

// leader returns the leader's pod.
func (ns *namespace) leader() string {
	ns.t.Helper()
	out := ns.sh("kubectl exec limitd-0 -- limitd cluster nodes")
	ns.want(out, `(?m)^limitd-\d .* leader `)
	return regexp.MustCompile(`(?m)^(limitd-\d) .* leader `).FindStringSubmatch(out)[1]
}
