//go:build linux && kubernetes

package kubernetes

import (
	"testing"
	"time"
)

func TestAllPodsDeleted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		domain string
		limit  time.Duration
	}{
		"UsualDNS": {"cluster.local", 90 * time.Second},
		"BriefDNS": {briefDomain, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			ns := newNamespace(t)
			ns.sh(install + " --wait --set clusterDomain=" + c.domain)
			load := ns.startLoad("limitd", nil)
			ns.sh("kubectl delete pods " + nodes)
			load.check("deletion of all pods", c.limit)
		})
	}
}

// Argo CD also renders the chart without access to the cluster.
func TestTemplate(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	apply := "helm template limitd " + chart + image + " --namespace " + ns.name + " | kubectl apply -f -"
	ns.sh(apply)
	ns.awaitVoters(3)
	load := ns.startLoad("limitd", nil)
	ns.refused(apply, "set-existingSecret", "immutable")
	ns.sh("NAMESPACE=" + ns.name + "\n" + ns.block("Argo CD and helm template", "sh", "existingSecret=limitd"))
	ns.sh("kubectl delete pod limitd-1")
	ns.awaitVoters(3)
	load.check("restart of a pod after a second apply", maxGap)

	// The released chart's Secret is protected too.
	secret := func(chart string) string {
		return "helm template old " + chart + " --namespace " + ns.name + " --show-only templates/secret.yaml | kubectl apply -f -"
	}
	ns.sh(secret(state("source", chart)))
	ns.refused(secret(chart), "set-existingSecret", "immutable")
}
