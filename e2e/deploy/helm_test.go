//go:build deploy

package deploy

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// What the chart renders. e2e/kubernetes runs it.

func TestDeployHelmRenders(t *testing.T) {
	t.Parallel()
	framework.MustRun(t, ".", "helm", "lint", "--strict", chartDir)
	version := strings.Fields(framework.MustRun(t, ".", framework.Binary, "version"))[1]
	for args, want := range map[string]string{
		"":                              `image: "limitd:` + version + `"`,
		"--set-json image.tag=20261226": `:20261226"`,
		"--set serviceMonitor.enabled=true,tlsSecret=tls": `(?s)kind: ServiceMonitor.*scheme: https`,
		"--set minReadySeconds=60":                        `minReadySeconds: 60\n`,
		"--set minReadySeconds=null":                      `minReadySeconds: 5\n`, // as after --reuse-values
		"--set serviceAccount.name=own":                   `(?s)kind: StatefulSet.*serviceAccountName: "own".*kind: Job.*serviceAccountName: "own"`,
		"--set upgradeCheck.podAnnotations.b=c":           `(?s)kind: Job.*annotations: \{"b":"c"\}`,
		"--set podSecurityContext=null":                   `securityContext: \{"fsGroupChangePolicy":"OnRootMismatch","runAsNonRoot":true,"seccomp`,
		"--set topologySpreadConstraints[0].maxSkew=1,topologySpreadConstraints[0].topologyKey=z,topologySpreadConstraints[0].whenUnsatisfiable=w": `"labelSelector":\{"matchLabels":\{"app.kubernetes.io/instance":"a",.*"topologyKey":"z"`,

		"--set affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack": `topologyKey: kubernetes.io/hostname\s+- topologyKey: rack`,

		// Argo CD would replace a Secret that is a hook.
		"--show-only templates/secret.yaml": `Prune=false\n(#.*\n)*type: limitd/`,
		// OpenShift assigns these.
		"--set podSecurityContext.runAsUser=null,podSecurityContext.runAsGroup=null,podSecurityContext.fsGroup=null": `securityContext: \{"fsGroupChangePolicy":"OnRootMismatch","runAsNonRoot":true,"seccompProfile":\{"type":"RuntimeDefault"\}\}`,
	} {
		text := framework.MustRun(t, ".", "helm", strings.Fields("template a "+chartDir+" "+args)...)
		if !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("helm template %s: want %q in:\n%s", args, want, text)
		}
	}
}

func TestDeployHelmShardStartsNoCluster(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"a", "b --set existingSecret=s"} {
		text := framework.MustRun(t, ".", "helm", strings.Fields("template "+release+" "+chartDir+" --set shardOf=a,replicas=5")...)
		// The nodes and the check have the same settings.
		for setting, want := range map[string]int{"LIMITD_PEERS": 0, "LIMITD_DISCOVER": 2, "--voters=5": 2} {
			if got := strings.Count(text, setting); got != want {
				t.Errorf("release %s has %s %d times, want %d", release, setting, got, want)
			}
		}
	}
}

// An injected sidecar could keep a Job from finishing.
func TestDeployHelmAnnotatesOnlyTheNodes(t *testing.T) {
	t.Parallel()
	const values = "podAnnotations.inject=sidecar,policy=p,backup.enabled=true,backup.existingClaim=b"
	text := framework.MustRun(t, ".", "helm", "template", "a", chartDir, "--set", values)
	for object := range strings.SplitSeq(text, "\n---\n") {
		if strings.Contains(object, "sidecar") != strings.Contains(object, "kind: StatefulSet") {
			t.Errorf("want podAnnotations in the StatefulSet and nowhere else:\n%s", object)
		}
	}
}

func TestDeployHelmRefusesValues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ args, want string }{
		{strings.Repeat("a", 24), "release name"},
		{"a --set-json image.tag=1.10", "in quotes"},
		{"a --set regionalOf={b}", "existingSecret"},
		{"a --set existingSecret=s,regionalOf={a-limitd-0.x}", "release name"},
		{"a --set existingSecret=s,regionalOf={b},policy=p", "voters' policies"},
		{"b --set shardOf=a", "Secret a-limitd"},
		{"a --set shardOf=a,replicas=4", "1, 3, 5 or 7"},
		{"a --set shardOf=a,policy=p", "unsharded"},
		{"a --set shardOf=a,existingSecret=s,regionalOf={b}", "conflicts with regionalOf"},
		{"a --set image.digest=latest", "digest"},
		{"a --set image.tag=b,image.digest=" + chartDigest, "no effect"},
		{`a --set commonLabels.app\.kubernetes\.io/component=b`, "selectors"},
		{"a --set featureLevel=-1", "featureLevel"},
		{"a --set affinity.nodeAfinity.b=c", "nodeAfinity"},
		{"a --set topologySpreadConstraints[0].maxSkew=1", "topologyKey"},
		{"a --set extraContainers[0].name=b", "image"},
		{"a --set networkPolicy.enabled=true", "networkPolicy.clients"},
		{"a --set networkPolicy.enabled=true,networkPolicy.clients[0].ipBlock.cidr=c,existingSecret=s,regionalOf={b}", "networkPolicy.peers"},
		{"a --set prometheusRule.enabled=true", "serviceMonitor.enabled"},
		{"a --set prometheusRule.enabled=true,prometheusRule.job=j,prometheusRule.disabled={Typo}", "Typo"},
		{"a --set replicas=0", "replicas"},
		{"a --set replicaCount=5", "replicaCount"},
		{"a --set backup.enabled=true", "existingClaim"},
		{"a --set backup.keep=0", "keep"},
		{`a --set podLabels.app\.kubernetes\.io/name=b`, "selects the pods"},
		{"a --set serviceAccount.annotations.b=c", "serviceAccount.create"},
		{"a --set service.type=ExternalName", "type"},
		{"a --set idle.volume=data-limitd-0", "such as data-a-limitd-0"},
		{"a --set idle.volume=new,idle.backups=true", "existingClaim"},
	} {
		out, err := exec.Command("helm", strings.Fields("template "+c.args+" "+chartDir)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), c.want) {
			t.Errorf("helm template %s: %v\n%.300s", c.args, err, out)
		}
	}
}

func TestDeployHelmDrainDelay(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"1.30.0":                             `(?s)GracePeriodSeconds: 35\n.*sleep: \{seconds: 5\}`,
		"1.33.1-gke.1 --set drainSeconds=40": `(?s)GracePeriodSeconds: 70\n.*sleep: \{seconds: 40\}`,
		"1.30.0 --set drainSeconds=0":        "",
		"1.29.0":                             "",
	} {
		text := framework.MustRun(t, ".", "helm", strings.Fields("template limitd "+chartDir+" --kube-version "+args)...)
		if !regexp.MustCompile(want).MatchString(text) || strings.Contains(text, "preStop") != (want != "") {
			t.Errorf("--kube-version %s: want %q in:\n%s", args, want, text)
		}
	}
}
