#!/bin/sh
# The data directory and its owner are kept.
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
