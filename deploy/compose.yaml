# Three nodes on one Docker host. docs/deploy.md shows how to create the two secrets.
name: limitd

x-node: &node
  build: {context: .., dockerfile: deploy/Dockerfile}
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 1g
  secrets: [cluster-secret, password]
  environment:
    LIMITD_PEERS: n1,n2,n3
    LIMITD_PEER_LISTEN: 0.0.0.0:7380
    LIMITD_CLUSTER_SECRET_FILE: /run/secrets/cluster-secret
    LIMITD_PASSWORDS_FILE: /run/secrets/password
    LIMITD_PASSWORD_FILE: /run/secrets/password # for subcommands
  healthcheck:
    test: [CMD, limitd, health]
    interval: 5s
    start_period: 1m

services:
  n1:
    <<: *node
    command: [serve, --node, n1, --advertise, n1]
    ports: ["127.0.0.1:6381:6380", "127.0.0.1:8381:8380"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    command: [serve, --node, n2, --advertise, n2]
    ports: ["127.0.0.1:6382:6380", "127.0.0.1:8382:8380"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    command: [serve, --node, n3, --advertise, n3]
    ports: ["127.0.0.1:6383:6380", "127.0.0.1:8383:8380"]
    volumes: ["n3:/data"]

volumes: {n1: {}, n2: {}, n3: {}}

secrets:
  cluster-secret: {environment: CLUSTER_SECRET}
  password: {environment: CLIENT_PASSWORD}
