//go:build linux && kubernetes

package kubernetes

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"limitd/e2e/framework/s3test"
)

// Only EKS acts on the guide's annotation, so the pods get a key in place of the role.
func TestRestoreFromS3(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ln, err := net.Listen("tcp", controlIP+":0")
	ns.must(err)
	defer ln.Close()
	go http.Serve(ln, s3test.Start(t))
	env := "env:\n"
	variables := map[string]string{"LIMITD_BACKUP_EVERY": "10s"}
	for _, v := range s3test.KeyEnv("http://" + ln.Addr().String()) {
		name, value, _ := strings.Cut(v, "=")
		variables[name] = value
	}
	for name, value := range variables {
		env += fmt.Sprintf("  - {name: %s, value: %q}\n", name, value)
	}
	example := ns.block("Back up", "yaml")
	ns.write("s3.yaml", strings.NewReplacer("env:\n", env, "my-bucket", s3test.Bucket).Replace(example))
	ns.sh(install + " --values s3.yaml")
	ns.awaitVoters(3)

	const take, url = "kubectl exec limitd-0 -- limitd take k 9/365d --json", "s3://" + s3test.Bucket + "/limitd"
	ns.want(ns.sh(take), `"remaining": 8,`)
	const uploads = "kubectl logs --tail=-1 --selector app.kubernetes.io/name=limitd | awk '/uploaded a backup/ { n++ } END { print n + 0 }'"
	before := strings.TrimSpace(ns.sh(uploads))
	ns.await(fmt.Sprintf("test $(%s) -gt $((%s + 1)) && echo saved", uploads, before), "saved") // one may have been under way
	restore := strings.Replace(ns.block("Restore", "sh", "$FILE"), ",idle.backups=true", "", 1) + ns.block("Restore", "sh", "delete pvc")
	ns.sh("FILE=" + url + "\n" + ns.withFunctions(restore))
	ns.awaitVoters(3)
	ns.want(ns.sh(take), `"remaining": 7,`)
	markUsed(example)
}
