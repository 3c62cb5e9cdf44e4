#!/bin/sh
# The service is not started here: an unconfigured node would create a cluster of its own,
# and an upgrade must restart one node at a time.
set -e
getent group limitd >/dev/null || groupadd --system limitd
getent passwd limitd >/dev/null ||
	useradd --system --gid limitd --home-dir /var/lib/limitd --no-create-home --shell /usr/sbin/nologin limitd
[ -d /var/lib/limitd ] || install -d -m 0700 -o limitd -g limitd /var/lib/limitd
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
