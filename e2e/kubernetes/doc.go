// Package kubernetes tests the Helm chart and its guides on real Kubernetes, with the build
// tag kubernetes. It needs root, Debian 12, micromamba, Buildah, Git history and cgroup v1.
//
// The test binary runs in three roles:
//
//   - On the host, it fetches the programs, builds the image of `make dist`, and cleans up (main_test.go).
//   - In a sandbox of new network, mount and PID namespaces, it runs the control plane and the
//     tests (control_test.go). The sandbox has no route out, and all in it ends with this process.
//   - In further namespaces inside the sandbox, it is the first process of each machine
//     (machine_test.go).
//
// Each test has a Kubernetes namespace with the "restricted" Pod Security level. Tests that stop or
// drain a machine are not parallel.
//
// The programs are kept in $LIMITD_KUBERNETES_TOOLS, by default limitd-kubernetes in the user's
// cache directory.
package kubernetes
