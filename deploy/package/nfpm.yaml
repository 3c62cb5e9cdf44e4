# Read by deploy/dist.sh, which sets the variables.
name: limitd
version: ${VERSION}
arch: ${ARCH}
section: net
maintainer: The limitd authors
description: Replicated rate limiter that speaks the Redis protocol
license: Apache-2.0
contents:
  - {src: "${STAGE}/limitd", dst: /usr/bin/limitd, expand: true}
  - {src: deploy/package/limitd.service, dst: /usr/lib/systemd/system/limitd.service, file_info: {mode: 0644}}
  - {src: deploy/package/limitd-proxy.service, dst: /usr/lib/systemd/system/limitd-proxy.service, file_info: {mode: 0644}}
  - {src: deploy/package/limitd-proxy.socket, dst: /usr/lib/systemd/system/limitd-proxy.socket, file_info: {mode: 0644}}
  - {src: deploy/package/limitd-backup.service, dst: /usr/lib/systemd/system/limitd-backup.service, file_info: {mode: 0644}}
  - {src: deploy/package/limitd-backup.timer, dst: /usr/lib/systemd/system/limitd-backup.timer, file_info: {mode: 0644}}
  - {dst: /etc/limitd, type: dir, file_info: {mode: 0755}}
  # systemd reads these files as root, so they may hold passwords.
  - {src: deploy/package/limitd.env, dst: /etc/limitd/limitd.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/package/backup.env, dst: /etc/limitd/backup.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/package/proxy.env, dst: /etc/limitd/proxy.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: LICENSE, dst: /usr/share/doc/limitd/copyright, file_info: {mode: 0644}}
  - {src: "${STAGE}/manual/", dst: /usr/share/doc/limitd, type: tree, expand: true}
  - {src: deploy/monitoring/alerts.yml, dst: /usr/share/limitd/alerts.yml, file_info: {mode: 0644}}
  - {src: deploy/monitoring/dashboard.json, dst: /usr/share/limitd/dashboard.json, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
