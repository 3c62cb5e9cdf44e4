#!/bin/sh
# The Lambda layer's /opt/extensions/limitd-proxy. See docs/lambda.md.
set -f
flags=${LIMITD_PROXY_FLAGS:-}
unset LIMITD_PROXY_FLAGS
# Lambda allows 1,024 open files, which is enough for 400 clients.
# shellcheck disable=SC2086 # flags holds several words
exec /opt/bin/limitd proxy --lambda-extension --max-clients 400 $flags
