//go:build linux && deploy

package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

const chartDir = "../deploy/helm/limitd"

// manifest has the fields of Kubernetes objects that the test acts on.
type manifest struct {
	Kind     string
	Metadata struct{ Name, Namespace string }
	Data     map[string]string
	Spec     struct {
		ClusterIP, ServiceName, PodManagementPolicy string
		PublishNotReadyAddresses                    bool
		Ports                                       []struct {
			Name, TargetPort string
			Port             int
		}
		Replicas             int
		VolumeClaimTemplates []manifest
		Template             podTemplate
		JobTemplate          struct {
			Spec struct{ Template podTemplate }
		}
	}
}

type podTemplate struct {
	Metadata struct{ Labels, Annotations map[string]string }
	Spec     podSpec
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup int }
	Containers      []containerSpec
	Volumes         []struct {
		Name      string
		EmptyDir  *struct{}
		ConfigMap struct{ Name string }
		Secret    struct {
			SecretName string
			Items      []secretItem
		}
		PersistentVolumeClaim struct{ ClaimName string }
	}
}

type secretItem struct{ Key, Path string }

type containerSpec struct {
	Image         string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef        struct{ FieldPath string }
			ConfigMapKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct{ Name, MountPath string }

	StartupProbe, LivenessProbe, ReadinessProbe httpProbe
}

type httpProbe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

// helmRelease plays the StatefulSet controller and the kubelet for a rendered chart.
type helmRelease struct {
	*lan
	name    string
	objects map[string]manifest // by kind/name; the data of Secrets is decoded
	set     manifest
	claims  string // directory of the persistent volumes
	pods    map[int]*container
	charges int
}

func newHelmRelease(t *testing.T) *helmRelease {
	return &helmRelease{lan: newLAN(t), name: "limitd", objects: map[string]manifest{}, claims: t.TempDir(), pods: map[int]*container{}}
}

func (r *helmRelease) render(values string) {
	text := toolOutput(r.t, ".", "helm", "template", r.name, chartDir, "--namespace", "prod", "--set", values)
	for dec := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc any
		if err := dec.Decode(&doc); err == io.EOF {
			break
		} else if err != nil {
			r.t.Fatal(err)
		}
		var m manifest
		asJSON, _ := json.Marshal(doc)
		if err := json.Unmarshal(asJSON, &m); err != nil {
			r.t.Fatal(err)
		}
		if m.Kind == "Secret" {
			for key, value := range m.Data {
				plain, err := base64.StdEncoding.DecodeString(value)
				if err != nil {
					r.t.Fatal(err)
				}
				m.Data[key] = string(plain)
			}
		}
		r.objects[m.Kind+"/"+m.Metadata.Name] = m
	}
	r.set = r.objects["StatefulSet/"+r.name]
	service := r.objects["Service/"+r.set.Spec.ServiceName].Spec
	if service.ClusterIP != "None" || !service.PublishNotReadyAddresses || r.set.Spec.PodManagementPolicy != "Parallel" {
		r.t.Fatal("pods that are not ready must start and have DNS names")
	}
}

// startPod creates a pod of the StatefulSet with a new IP address.
func (r *helmRelease) startPod(i int) {
	c, argv := r.newPod(fmt.Sprintf("%s-%d", r.set.Metadata.Name, i), r.set.Spec.Template.Spec, r.set.Spec.VolumeClaimTemplates)
	c.main, r.pods[i] = c.start(nil, argv...), c
}

// newPod prepares a pod, and returns its command line.
func (r *helmRelease) newPod(name string, pod podSpec, claims []manifest) (*container, []string) {
	spec := pod.Containers[0]
	c := newContainer(r.lan, name+"."+r.set.Spec.ServiceName+"."+r.set.Metadata.Namespace+".svc.cluster.local")
	c.user = fmt.Sprintf("%d:%d", pod.SecurityContext.RunAsUser, pod.SecurityContext.RunAsGroup)
	mounts := map[string]string{}
	for _, m := range spec.VolumeMounts {
		mounts[m.Name] = m.MountPath
	}
	for _, claim := range claims {
		c.addVolume(mounts[claim.Metadata.Name], filepath.Join(r.claims, claim.Metadata.Name+"-"+name))
	}
	for _, v := range pod.Volumes {
		if v.EmptyDir != nil {
			c.addVolume(mounts[v.Name], r.t.TempDir())
		}
		if claim := v.PersistentVolumeClaim.ClaimName; claim != "" {
			c.addVolume(mounts[v.Name], filepath.Join(r.claims, claim))
		}
		for _, source := range []string{"ConfigMap/" + v.ConfigMap.Name, "Secret/" + v.Secret.SecretName} {
			for key, text := range r.objects[source].Data {
				if v.Secret.Items == nil || slices.Contains(v.Secret.Items, secretItem{key, key}) {
					c.addFile(mounts[v.Name]+"/"+key, text)
				}
			}
		}
	}
	var references []string
	expand := func(s string) string { return strings.NewReplacer(references...).Replace(s) }
	for _, e := range spec.Env {
		ref := e.ValueFrom.ConfigMapKeyRef
		c.env[e.Name] = cmp.Or(expand(e.Value), r.objects["ConfigMap/"+ref.Name].Data[ref.Key])
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			c.env[e.Name] = name
		}
		references = append(references, "$("+e.Name+")", c.env[e.Name])
	}
	argv := slices.Concat(spec.Command, spec.Args)
	for i := range argv {
		argv[i] = expand(argv[i])
	}
	return c, c.command(argv...)
}

func (r *helmRelease) deletePod(i int, stop func(*process)) {
	stop(r.pods[i].main)
	r.names.Delete(r.pods[i].name)
	r.pods[i].sh("ip link set eth0 down")
	delete(r.pods, i)
}

func (r *helmRelease) awaitProbe(c *container, p httpProbe, login string) {
	r.t.Helper()
	r.awaitStatus(c, p, login, 200)
}

// awaitStatus waits for an HTTP status. Like the kubelet, it does not verify certificates.
func (r *helmRelease) awaitStatus(c *container, p httpProbe, login string, status int) {
	r.t.Helper()
	url := ""
	for _, port := range r.set.Spec.Template.Spec.Containers[0].Ports {
		if port.Name == p.HTTPGet.Port {
			url = fmt.Sprintf("%s://%s%s:%d%s", p.HTTPGet.Scheme, login, c.name, port.ContainerPort, p.HTTPGet.Path)
		}
	}
	kubelet := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DialContext: r.dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	eventually(r.t, 2*time.Minute, fmt.Sprint(status, " from ", url), func() bool {
		if !c.main.running() {
			r.t.Fatalf("%s has exited", c.name)
		}
		res, err := kubelet.Get(url)
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == status
	})
}

// reconcile starts the missing pods, and checks that all are voters that share one count.
func (r *helmRelease) reconcile(step string) {
	r.t.Log(step)
	spec := r.set.Spec.Template.Spec.Containers[0]
	for i := range r.set.Spec.Replicas {
		if r.pods[i] == nil {
			r.startPod(i)
			r.awaitProbe(r.pods[i], spec.StartupProbe, "") // these two must pass without a quorum
			r.awaitProbe(r.pods[i], spec.LivenessProbe, "")
		}
	}
	for i, c := range r.pods {
		r.awaitProbe(c, spec.ReadinessProbe, "")
		c.await(fmt.Sprintf("limitd cluster wait limitd-%d", i), "caught up")
		c.await("limitd cluster status --json", fmt.Sprintf(`"voters": %d\b`, len(r.pods)))
		r.charges++
		c.charge(r.charges)
	}
}

// checkListeners calls a pod at each optional port of both Services.
func (r *helmRelease) checkListeners(caFile string) {
	t, pod, password := r.t, r.pods[0], r.objects["Secret/limitd"].Data["password"]
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: pod.name}
	trust.RootCAs.AppendCertsFromPEM([]byte(readText(t, caFile)))
	for _, service := range []string{"Service/limitd", "Service/limitd-peers"} {
		targets := map[string]string{}
		for _, port := range r.objects[service].Spec.Ports {
			for _, target := range r.set.Spec.Template.Spec.Containers[0].Ports {
				if target.Name == port.TargetPort && target.ContainerPort == port.Port {
					targets[port.Name] = fmt.Sprint(pod.name, ":", port.Port)
				}
			}
		}
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := r.dial(ctx, network, address)
			return tls.Client(conn, trust), err
		}
		for name, ask := range map[string]struct {
			command []any
			want    string
		}{
			"redis-cluster": {[]any{"CLUSTER", "SLOTS"}, `limitd-\d\.limitd-peers\.prod\.svc\.cluster\.local 6390`},
			"sentinel":      {[]any{"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"}, `limitd-\d\.limitd-peers\.prod\.svc\.cluster\.local 6380`},
		} {
			client := redis.NewClient(&redis.Options{Addr: targets[name], Password: password, Dialer: dial})
			eventually(t, time.Minute, service+" names a pod on "+name, func() bool {
				return regexp.MustCompile(ask.want).MatchString(fmt.Sprint(client.Do(t.Context(), ask.command...).Val()))
			})
			client.Close()
		}
		conn, err := grpc.NewClient("passthrough:"+targets["grpc"], grpc.WithTransportCredentials(credentials.NewTLS(trust)),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return r.dial(ctx, "tcp", address) }))
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, time.Minute, service+" serves gRPC", func() bool {
			health, _ := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
			return health.GetStatus() == healthpb.HealthCheckResponse_SERVING
		})
		conn.Close()
	}
}

func TestDeployHelmLifecycle(t *testing.T) {
	t.Parallel()
	r := newHelmRelease(t)
	cert, key := selfSigned(t, "DNS:*.limitd-peers.prod.svc.cluster.local")
	r.objects["Secret/tls"] = manifest{Data: map[string]string{"tls.crt": readText(t, cert), "ca.crt": readText(t, cert), "tls.key": readText(t, key)}}
	const values = "tlsSecret=tls,serviceMonitor.enabled=true,listeners.grpc=true,listeners.redisCluster=true,listeners.sentinel=true,config=[log]\nformat = 'json'"
	r.render(values)
	r.reconcile("bootstrap")
	r.pods[0].main.awaitLog(`"msg":"serving"`)
	scrape := r.set.Spec.Template.Spec.Containers[0].ReadinessProbe
	scrape.HTTPGet.Path = "/metrics"
	r.awaitProbe(r.pods[0], scrape, "metrics:"+r.objects["Secret/limitd"].Data["metrics-password"]+"@")
	r.pods[0].await("limitd snapshot save --output -", "call-1")
	r.checkListeners(cert)

	for i := 2; i >= 0; i-- {
		r.deletePod(i, (*process).terminate)
		r.reconcile("rolling restart")
	}
	readiness, strict := r.set.Spec.Template.Spec.Containers[0].ReadinessProbe, scrape
	strict.HTTPGet.Path = "/readyz"
	r.deletePod(1, (*process).kill)
	r.deletePod(2, (*process).kill)
	r.awaitStatus(r.pods[0], strict, "", 503)
	r.awaitProbe(r.pods[0], readiness, "") // the survivor stays in the Service
	r.deletePod(0, (*process).kill)
	r.startPod(0)
	r.awaitStatus(r.pods[0], readiness, "", 503) // a rolling update would wait
	r.reconcile("restart of all pods")

	before := r.set.Spec.Template
	r.render(values + ",existingSecret=limitd,replicas=5")
	if !reflect.DeepEqual(before, r.set.Spec.Template) {
		t.Error("scaling changes the pod template, which restarts every pod")
	}
	r.reconcile("scale up")
	for i := 4; i >= 3; i-- {
		r.pods[0].await(fmt.Sprintf("limitd cluster remove limitd-%d", i), "")
		r.render(fmt.Sprintf("%s,existingSecret=limitd,replicas=%d", values, i))
		r.deletePod(i, (*process).kill)
		r.reconcile("scale down")
	}

	r.deletePod(0, (*process).kill)
	if err := os.Rename(r.claims+"/data-limitd-0", r.claims+"/lost"); err != nil {
		t.Fatal(err)
	}
	r.reconcile("lost volume")

	r.render(values + ",existingSecret=limitd,backup.enabled=true,backup.existingClaim=limitd-backups,backup.keep=1")
	r.restore(r.backUpWithoutFirstPod())
	r.reconcile("restored")
}

// backUpWithoutFirstPod runs the CronJob's pod before and after a node fails, and returns the file that is left.
func (r *helmRelease) backUpWithoutFirstPod() string {
	job := r.objects["CronJob/limitd-backup"].Spec.JobTemplate.Spec.Template
	if reflect.DeepEqual(job.Metadata.Labels, r.set.Spec.Template.Metadata.Labels) {
		r.t.Error("the Services would select the backup's pod")
	}
	c, argv := r.newPod("backup", job.Spec, nil)
	backUp := func() bool {
		out, err := c.run(nil, argv...)
		r.t.Log(out)
		return err == nil
	}
	if !backUp() {
		r.t.Fatal("the backup failed")
	}
	r.deletePod(0, (*process).kill)
	eventually(r.t, time.Minute, "a backup from another pod", backUp)
	files, _ := filepath.Glob(r.claims + "/limitd-backups/limitd-*")
	if len(files) != 1 || !strings.Contains(files[0], "-000002-") {
		r.t.Fatalf("the volume has %q", files)
	}
	return filepath.Base(files[0])
}

// restore deletes all pods and their volumes, and runs the pod of docs/kubernetes.md.
func (r *helmRelease) restore(file string) {
	for i := range r.pods {
		r.deletePod(i, (*process).kill)
	}
	for i := range r.set.Spec.Replicas {
		if err := os.Rename(fmt.Sprint(r.claims, "/data-limitd-", i), fmt.Sprint(r.claims, "/deleted-", i)); err != nil {
			r.t.Fatal(err)
		}
	}
	_, text, _ := strings.Cut(readText(r.t, "../docs/kubernetes.md"), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	var doc any
	if err := yaml.Unmarshal([]byte(strings.Replace(text, "FILE", file, 1)), &doc); err != nil {
		r.t.Fatal(err)
	}
	var pod podTemplate
	asJSON, _ := json.Marshal(doc)
	if err := json.Unmarshal(asJSON, &pod); err != nil {
		r.t.Fatal(err)
	}
	c, argv := r.newPod("restore", pod.Spec, nil)
	if out, err := c.run(nil, argv...); err != nil {
		r.t.Fatalf("%v\n%s", err, out)
	}
}

func TestDeployHelmGrowsFromOnePod(t *testing.T) {
	t.Parallel()
	r := newHelmRelease(t)
	toolOutput(t, ".", "helm", "lint", "--strict", chartDir)
	r.render("replicas=1,antiAffinity=preferred")
	r.reconcile("one pod")
	_, tag, _ := strings.Cut(r.set.Spec.Template.Spec.Containers[0].Image, ":")
	r.pods[0].await("limitd version", "^limitd "+tag+" ")
	r.render("existingSecret=limitd")
	r.reconcile("three pods")

	eu := &helmRelease{lan: r.lan, name: "limitd-eu", objects: r.objects, claims: t.TempDir(), pods: map[int]*container{}}
	eu.render("replicas=1,existingSecret=limitd,regionalOf={" + r.objects["ConfigMap/limitd"].Data["peers"] + "}")
	eu.startPod(0)
	eu.awaitProbe(eu.pods[0], eu.set.Spec.Template.Spec.Containers[0].ReadinessProbe, "")
	eu.pods[0].charge(r.charges + 1)
	r.pods[0].await("limitd cluster wait", "caught up")
	r.pods[0].await("limitd cluster nodes", `limitd-eu-0 .* nonvoter`)

	if out := toolOutput(t, ".", "helm", "template", "a", chartDir, "--set-json", "image.tag=20261226"); !strings.Contains(out, `:20261226"`) {
		t.Error("a numeric tag has lost its digits")
	}
	for args, want := range map[string]string{"a --set-json image.tag=1.10": "in quotes", "a --set regionalOf={b}": "existingSecret", "a --set existingSecret=s,regionalOf={a-limitd-0.x}": "release name", "a --set replicas=0": "replicas", "a --set backup.enabled=true": "existingClaim", "a --set backup.keep=0": "keep", "a --set replicaCount=5": "replicaCount", strings.Repeat("a", 24): "release name"} {
		out, err := exec.Command("helm", strings.Fields("template "+args+" "+chartDir)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("helm template %s: %v\n%.300s", args, err, out)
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
		text := toolOutput(t, ".", "helm", strings.Fields("template limitd "+chartDir+" --kube-version "+args)...)
		if !regexp.MustCompile(want).MatchString(text) || strings.Contains(text, "preStop") != (want != "") {
			t.Errorf("--kube-version %s: want %q in:\n%s", args, want, text)
		}
	}
}
