//go:build deploy

package deploy

import (
	"net/http"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
)

func TestDeployBackupsInS3(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	endpoint := d.Hub.IP + ":8333"
	go http.Serve(d.Hub.Listen(endpoint), s3test.Start(t))
	d.section("Create the configuration")
	d.shell("printf '%s\\n' " + strings.Join(s3test.KeyEnv("http://"+endpoint), " ") + " >> etc/limitd.env")
	d.section("Start the cluster")
	d.password.Store(d.file("etc/passwords"))
	d.page = framework.ReadText(t, "../../docs/backup.md")
	d.beginGuide()
	d.shell(`BACKUPS=s3://` + s3test.Bucket + `/limitd
confirmed() {
  curl -fsS --cacert ca.crt -u "default:$LIMITD_PASSWORD" https://n2.limitd.test:8380/metrics | sed -n 's/^limitd_backup_timestamp_seconds //p'
}
limitd take saved ` + deployLimit + ` --cost 7
limitd cluster wait
test "$(confirmed)" = 0`)

	d.skipTo("Back up to S3")
	d.section("Back up to S3")
	d.shell(`while [ "$(confirmed)" = 0 ]; do sleep 0.5; done
awk "BEGIN { age = $(date +%s) - $(confirmed); exit !(age > -5 && age < 120) }"
on_all 'systemctl stop limitd && rm -r /var/lib/limitd/data'`)

	d.skipTo("Restore from S3")
	d.section("Restore from S3")
	d.wantUsed("saved", 7, 7)
}
