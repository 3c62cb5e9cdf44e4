# Adds an application and its limitd proxy to the three nodes of ../compose.yaml. In deploy, run:
#   docker compose -f compose.yaml -f sidecar/compose.yaml up --build
services:
  # Put your application here. It finds the proxy on 127.0.0.1:6380, a moment after it has started.
  app:
    image: redis:7
    init: true
    secrets: [password]
    command:
      - sh
      - -c
      - |
        export REDISCLI_AUTH="$$(cat /run/secrets/password)"
        while sleep 1; do redis-cli -p 6380 --json CL.THROTTLE user:42 999 24 86400; done

  proxy:
    build: {context: .., dockerfile: deploy/Dockerfile} # relative to the first file
    command: [proxy, --addr, "n1,n2,n3"]
    # A restarted app has a new network, so the proxy must restart too. `docker compose restart app`
    # does that, but a restart policy on app does not.
    network_mode: service:app
    depends_on:
      app: {condition: service_started, restart: true}
    restart: unless-stopped
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
