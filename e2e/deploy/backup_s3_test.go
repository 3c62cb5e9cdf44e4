//go:build deploy

package deploy

import (
	"fmt"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// startS3 runs SeaweedFS on the hub's loopback, with only its S3 port on the private network.
func (d *deployment) startS3() {
	identities := d.Hub.WriteFile("s3.json", `{"identities": [
{"name": "backup", "credentials": [{"accessKey": "backup", "secretKey": "test-secret"}], "actions": ["Read", "Write", "List"]},
{"name": "owner", "credentials": [{"accessKey": "owner", "secretKey": "test-secret"}], "actions": ["Admin"]}]}`)
	d.Hub.Start(nil, testenv.Program(d.T, "weed"), "server", "-dir="+d.T.TempDir(), "-ip=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=8", "-volume.max=32", "-filer.localSocket=filer.sock",
		"-s3", "-s3.ip.bind="+d.Hub.IP, "-s3.port=8333", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-s3.config="+identities)
	d.shell(fmt.Sprintf(`S3_ENDPOINT=http://%s:8333 S3_REGION=us-east-1 S3_BUCKET=backups S3_KEY_ID=backup S3_SECRET=test-secret
owner() {
  rclone --config /dev/null --s3-provider Other --s3-endpoint $S3_ENDPOINT --s3-access-key-id owner --s3-secret-access-key test-secret "$@"
}`, d.Hub.IP))
}

func TestDeployBackupsInS3(t *testing.T) {
	t.Parallel()
	rclone := testenv.Program(t, "rclone")
	d := newDeployment(t)
	d.section("Create the configuration")
	d.section("Start the cluster")
	d.password.Store(d.file("etc/passwords"))
	d.shell(fmt.Sprintf("on_all 'test -e /usr/bin/rclone || ln -s %s /usr/bin/rclone'", rclone))
	d.page = framework.ReadText(t, "../../docs/backup.md")
	d.beginGuide()
	d.startS3()
	d.skipTo("Schedule backups")
	d.section("Schedule backups")
	d.shell(`confirmed() {
  limitd cluster wait >&2
  curl -fsS --cacert ca.crt -u "default:$LIMITD_PASSWORD" https://n2.limitd.test:8380/metrics | sed -n 's/^limitd_backup_timestamp_seconds //p'
}
stored() { owner lsf :s3:backups/limitd; }
test "$(confirmed)" = 0 # no backup has left its machine

until curl -s $S3_ENDPOINT; do sleep 0.5; done
owner mkdir :s3:backups
cluster=$(ssh root@n1.limitd.test ls /var/lib/limitd-backup | cut -d- -f2)
expired=limitd-$cluster-999999-20200101T000000Z.snapshot foreign=limitd-ffffffff-999999-20200101T000000Z.snapshot
echo old > old; touch -d '8 days ago' old
owner copyto old :s3:backups/limitd/$expired
owner copyto old :s3:backups/limitd/$foreign`)

	d.section("Copy backups to S3")
	d.shell(`test "$(stored | grep 20200101)" = $foreign
before=$(confirmed)
awk "BEGIN { age = $(date +%s) - $before; exit !(age > -5 && age < 120) }"

# A failed upload, and one that cannot be read back whole, confirm nothing and remove nothing.
owner copyto old :s3:backups/limitd/$expired
limitd take saved ` + deployLimit + ` --cost 7
for fault in RCLONE_S3_SECRET_ACCESS_KEY=wrong RCLONE_HEAD=100; do
  if ssh root@n1.limitd.test $fault systemctl start limitd-backup; then false; fi
  test "$(confirmed)" = $before
  stored | grep $expired
done
ssh root@n3.limitd.test systemctl start limitd-backup
test "$(confirmed)" != $before
on_all 'systemctl stop limitd && rm -r /var/lib/limitd/data /var/lib/limitd-backup'`)

	d.section("Download a backup from S3")
	d.section("Restore")
	d.wantUsed("saved", 7, 7)
}
