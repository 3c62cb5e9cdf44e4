#!/bin/sh
# On a removal, as opposed to an upgrade, dpkg passes "remove" and rpm passes 0.
set -e
case $1 in
remove | 0) if [ -d /run/systemd/system ]; then systemctl disable --now limitd-backup.timer limitd-proxy.socket limitd-proxy.service limitd.service; fi ;;
esac
