//go:build linux && kubernetes

package kubernetes

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"limitd/internal/testutil/testcert"
)

const (
	examples = "deploy/../examples/policies/" // deploy is a link into the repository
	policies = "kubectl exec limitd-0 -- limitd policy list"
)

func TestTLS(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ca := testcert.NewCA(ns.dir, "ca")
	trust := ca.Trust()
	trust.ServerName = "limitd." + ns.name + ".svc"
	issue := func(validity time.Duration) *testcert.Cert {
		cert := ca.Issue("tls", time.Now().Add(validity), trust.ServerName, "*.limitd-peers."+ns.name+".svc.cluster.local")
		ns.follow("Client TLS", "create secret")
		return cert
	}
	issue(time.Hour)
	ns.createBackupClaim()
	// Without --wait, the policy's Job starts before the cluster has formed.
	ns.sh(install + backups + " --set-file policy=" + examples + "02-otp.toml" +
		" --set tlsSecret=limitd-tls,listeners.grpc=true,listeners.redisCluster=true,listeners.sentinel=true")
	ns.awaitVoters(3)
	ns.want(ns.sh(policies), "otp")
	load := ns.startLoad("limitd", trust)
	ns.checkPorts(trust)
	ns.want(ns.runBackupJob("backup"), "/backups/limitd-")
	ns.want(ns.sh("kubectl logs --tail=-1 "+nodes), `snapshot confirm.*ok`)

	renewed := issue(2 * time.Hour)
	for i := range 3 {
		addr := ns.field(fmt.Sprint("pod limitd-", i), ".status.podIP") + ":6380"
		ns.must(poll(3*time.Minute, func() error {
			conn, err := tls.Dial("tcp", addr, trust)
			if err != nil {
				return err
			}
			defer conn.Close()
			if !conn.ConnectionState().PeerCertificates[0].Equal(renewed.Leaf) {
				return errors.New(addr + " still has the old certificate")
			}
			return nil
		}))
	}
	load.check("certificate renewal", maxGap)

	ns.refused(upgrade+" --set replicas=2", "still members: limitd-2") // the check logs in over TLS
	ns.follow("Upgrade", "rollout restart")
	load.check("rolling restart", maxGap)
}

func TestChangedLogin(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	old := ns.secret("limitd", "password")
	replace := func(password string) {
		ns.sh(`kubectl patch secret limitd --patch '{"stringData": {"password": "` + password + `"}}'`)
	}
	replace("unknown-to-the-pods")
	ns.refused(upgrade+restartPods, "WRONGPASS", "kubernetes.md", skipCheck)
	ns.refused(ns.rollBack("1"), "WRONGPASS", skipHooks)
	ns.sh("helm rollback limitd 1 --no-hooks")
	replace(old)
	ns.await("kubectl exec limitd-0 -- limitd cluster wait --timeout 10s", "")

	const passwords = "NEW='a new \"password\"'\n"
	add := ns.block("Change the password", "sh", "$lines")
	ns.sh(passwords + "OLD=" + old + "\n" + add)
	withOld := "kubectl exec limitd-0 -- limitd health --password " + old
	ns.sh(withOld)
	ns.sh(passwords + `kubectl create secret generic client --from-literal=password="$NEW"`)
	load := ns.startLoad("client", nil)
	function, _, _ := strings.Cut(add, "\nset_passwords ")
	ns.sh(passwords + function + "\n" + ns.block("Change the password", "sh", `set_passwords "${NEW`))
	ns.refused(withOld, "WRONGPASS")
	load.check("removal of the old password", maxGap)

	// Revision 1 is from before the new password, and before this first step of a rotation.
	ns.sh(`kubectl patch secret limitd --patch '{"stringData": {"cluster-secret": "` + ns.secret("limitd", "cluster-secret") + `\n'$(limitd secret new)'"}}'`)
	keys := ns.field("secret limitd", ".data")
	for _, flags := range []string{"", " --force-conflicts"} {
		ns.sh("helm rollback limitd 1 --wait" + flags)
		if ns.field("secret limitd", ".data") != keys {
			t.Fatalf("helm rollback%s changed the Secret", flags)
		}
	}
	ns.awaitVoters(3)
	load.check("rollback across a change of the keys", maxGap)

	testcert.NewCA(ns.dir, "ca").Issue("tls", time.Now().Add(time.Hour), "*.limitd-peers."+ns.name+".svc.cluster.local")
	ns.follow("Client TLS", "create secret")
	ns.refused(upgrade+" --set tlsSecret=limitd-tls", "does not use TLS", skipCheck)
	ns.want(ns.follow("Client TLS", "upgradeCheck"), "the cluster can take this upgrade")
}

// checkPorts calls the Service's other ports.
func (ns *namespace) checkPorts(trust *tls.Config) {
	host, ctx := ns.field("service limitd", ".spec.clusterIP"), ns.t.Context()
	pod := `limitd-\d\.limitd-peers\.` + ns.name + `\.svc\.cluster\.local `
	ask := func(port string, command ...any) string {
		client := redis.NewClient(&redis.Options{Addr: host + port, Password: ns.secret("limitd", "password"), TLSConfig: trust})
		defer client.Close()
		return client.Do(ctx, command...).String()
	}
	ns.want(ask(":6390", "CLUSTER", "SLOTS"), pod+"6390")
	ns.want(ask(":26380", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"), pod+"6380")
	ns.want(ns.field("service limitd-peers", ".spec.ports[*].port"), "^6380 7380 9380 6390 26380$")

	conn, err := grpc.NewClient(host+":9380", grpc.WithTransportCredentials(credentials.NewTLS(trust)))
	ns.must(err)
	defer conn.Close()
	health, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	ns.must(err)
	ns.want(health.GetStatus().String(), "^SERVING$")

	prometheus := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: trust.Clone(), DisableKeepAlives: true}}
	res, err := prometheus.Get("https://metrics:" + ns.secret("limitd", "metrics-password") + "@" + host + ":8380/metrics")
	ns.must(err)
	res.Body.Close()
	ns.want(res.Status, "^200")
}

const platformValues = `
existingSecret: limitd-keys
podLabels: {team: edge}
serviceAccount: {create: true, annotations: {role: limiter}}
service: {type: NodePort, annotations: {internal: "true"}}
podSecurityContext: {runAsUser: 1000670000, runAsGroup: null, fsGroup: 1000670000}
extraVolumes: [{name: app, secret: {secretName: app}}]
extraVolumeMounts: [{name: app, mountPath: /etc/app}]
env:
  - {name: LIMITD_LOG_FORMAT, valueFrom: {secretKeyRef: {name: app, key: format}}}
  - {name: GOMEMLIMIT, valueFrom: {resourceFieldRef: {containerName: limitd, resource: limits.memory}}}
config: |
  [[user]]
  name = "app"
  passwords_file = "/etc/app/password"
  commands = ["read"]
  keys = ["*"]
`

func TestPlatformValues(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.write("values.yaml", platformValues)
	// As on Argo CD's first sync, the check runs before the Secrets exist.
	ns.want(ns.sh(install+" --values values.yaml"), "warning: the pods will not start until")
	ns.follow("Argo CD and helm template", "create secret")
	ns.sh("kubectl create secret generic app --from-literal=password=app-password --from-literal=format=json")
	ns.awaitVoters(3)
	load := ns.startLoad("limitd-keys", nil)

	ns.want(ns.sh("kubectl exec limitd-0 -- limitd health --user app --password app-password"), "^ready$")
	ns.want(ns.sh("kubectl logs limitd-0"), `"msg":"serving"`)
	ns.want(ns.field("pods --selector team=edge", "..metadata.name"), "limitd-0 limitd-1 limitd-2")
	ns.want(ns.field("pod limitd-0", ".spec.serviceAccountName"), "^limitd$")
	ns.want(ns.field("serviceaccount limitd", ".metadata.annotations.role"), "^limiter$")
	ns.want(ns.field("service limitd", ".spec.type} {.metadata.annotations.internal"), "^NodePort true$")
	ns.want(ns.field("pod limitd-0", ".spec.securityContext.runAsUser},{.spec.securityContext.runAsGroup"), "^1000670000,$")

	generation := ns.field("statefulset limitd", ".metadata.generation")
	ns.sh("cp " + examples + "01-login.toml policies.toml")
	ns.follow("Apply policies")
	ns.want(ns.sh(policies), "login")
	ns.want(ns.sh(upgrade+" --set-file policy="+examples+"02-otp.toml"), `removed the policies \[login`)
	ns.want(ns.sh(policies), "otp")
	ns.sh("helm rollback limitd")
	ns.want(ns.sh(policies), "login")
	if ns.field("statefulset limitd", ".metadata.generation") != generation {
		t.Error("a policy changed the StatefulSet")
	}
	load.check("changes of the policies", maxGap)

	ns.sh("helm install limitd-eu " + chart + image + " --wait --set 'replicas=1,existingSecret=limitd-keys,regionalOf={" + ns.field("configmap limitd", ".data.peers") + "}'")
	ns.await("kubectl exec limitd-0 -- limitd cluster nodes", `limitd-eu-0 .* nonvoter`)
	ns.want(ns.sh("helm upgrade limitd-eu "+chart+" --reuse-values"+restartPods), "the cluster can take this upgrade")
	load.check("a regional release", maxGap)
}
