# Limits an application on port 3000 with the policy "web". Start Traefik with:
#   traefik --providers.file.filename=traefik-dynamic.yaml --entrypoints.web.address=127.0.0.1:8080 \
#     --entrypoints.web.forwardedheaders.trustedips=10.0.1.0/24 \
#     --entrypoints.limitd.address=127.0.0.1:8081 --entrypoints.limitd.forwardedheaders.trustedips=127.0.0.1 \
#     --entrypoints.limitd.forwardedheaders.notappendxforwardedfor=true
#
# 10.0.1.0/24 stands for the load balancers in front. For nodes with TLS, uncomment the lines
# marked "tls" and use https in the nodes' URLs.
#
# forwardAuth takes one address, so a second entry point balances over the nodes. Keep that
# one on loopback: it adds the gateway's credentials.
http:
  routers:
    app:
      entryPoints: [web]
      rule: PathPrefix(`/`)
      middlewares: [cors, drop-forged, limit]
      service: app
    limitd:
      entryPoints: [limitd]
      rule: Host(`127.0.0.1`) && PathPrefix(`/v1/auth/`)
      middlewares: [limitd-login, limitd-retry]
      service: limitd

  middlewares:
    # This answers preflights before the check, and lets the pages of these sites read refusals.
    cors:
      headers:
        accessControlAllowOriginList: ["https://www.example.com"]
        accessControlAllowMethods: [GET, POST, PUT, PATCH, DELETE]
        accessControlAllowHeaders: [Authorization, Content-Type, X-Api-Key]
        accessControlExposeHeaders: [Retry-After, RateLimit, RateLimit-Policy]
        addVaryHeader: true
    # A load balancer passes these on from the client, and trustForwardHeader would believe them.
    drop-forged:
      headers:
        customRequestHeaders:
          X-Forwarded-Host: ""
          X-Forwarded-Method: ""
          X-Forwarded-Uri: ""
          Limitd_Flags: ""
    limit:
      forwardAuth:
        address: http://127.0.0.1:8081/v1/auth/web
        trustForwardHeader: true # or all clients of a load balancer share its address
        authResponseHeaders: [Limitd-Flags]
    limitd-login:
      headers:
        customRequestHeaders:
          Limitd-Authorization: Bearer gateway:change-me
    limitd-retry:
      retry:
        attempts: 3

  services:
    app:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:3000
    limitd:
      loadBalancer:
        serversTransport: limitd
        healthCheck: { path: /healthz, interval: 2s, timeout: 1500ms }
        servers:
          - url: http://127.0.0.1:8381
          - url: http://127.0.0.1:8382
          - url: http://127.0.0.1:8383

  serversTransports:
    limitd:
      forwardingTimeouts: { dialTimeout: 500ms, responseHeaderTimeout: 3s }
      #tls rootCAs: [/etc/limitd/ca.crt]
      #tls serverName: n1.limitd.test # a name in the certificate of every node
