#!/bin/sh
# The data directory, the backups and their owner are kept.
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
