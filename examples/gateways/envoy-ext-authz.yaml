# Limits an application on port 3000 with the policy "web", through Envoy's HTTP ext_authz.
#
# Set the HTTP service's path_prefix to /v1/auth/{policy}/envoy. Unlike the rate limit service, this
# relays limitd's status and body, and applies the delay of leaky.
#
#   - Envoy takes any 5xx for a failed check. It answers with status_on_error, or admits with
#     failure_mode_allow.
#   - List the policy's request_headers in allowed_headers. Envoy joins a repeated header, so limitd
#     cannot refuse it.
#   - Envoy sends the client's Host. A node without a password accepts only the names in
#     http.allowed_hosts.
static_resources:
  listeners:
    - address:
        socket_address: { address: 127.0.0.1, port_value: 8080 }
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: edge
                use_remote_address: true
                xff_num_trusted_hops: 0 # the number of HTTP load balancers in front
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      typed_per_filter_config:
                        envoy.filters.http.cors:
                          "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
                          allow_origin_string_match: [{ exact: "https://www.example.com" }]
                          allow_methods: GET, POST, PUT, PATCH, DELETE
                          allow_headers: Authorization, Content-Type, X-Api-Key
                          expose_headers: Retry-After, RateLimit, RateLimit-Policy
                          forward_not_matching_preflights: false
                      routes:
                        - match: { prefix: / }
                          route: { cluster: app }
                http_filters:
                  # This comes first, to answer preflights before the check and to let pages read refusals.
                  - name: envoy.filters.http.cors
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
                  - name: envoy.filters.http.header_mutation
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
                      mutations:
                        request_mutations: [{ remove: limitd-flags }, { remove: limitd_flags }]
                  - name: envoy.filters.http.ext_authz
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
                      status_on_error: { code: ServiceUnavailable }
                      # List the policy's request_headers here. Authorization is always sent.
                      # allowed_headers: { patterns: [{ exact: x-api-key }] }
                      http_service:
                        server_uri: { uri: "http://limitd", cluster: limitd, timeout: 3s }
                        path_prefix: /v1/auth/web/envoy
                        retry_policy: # a node that is down has charged nothing, so ask another
                          retry_on: connect-failure
                          num_retries: 2
                          retry_back_off: { base_interval: 0.01s, max_interval: 10s } # Envoy also ends each try after max_interval
                          host_selection_retry_max_attempts: 5
                          retry_host_predicate:
                            - name: envoy.retry_host_predicates.previous_hosts
                              typed_config: { "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate }
                        authorization_request:
                          headers_to_add:
                            - { key: limitd-authorization, value: "Bearer gateway:change-me" }
                            - { key: x-forwarded-for, value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%" }
                        authorization_response:
                          allowed_upstream_headers: { patterns: [{ exact: limitd-flags }] }
                          allowed_client_headers_on_success: { patterns: [{ prefix: ratelimit }] }
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: app
      load_assignment:
        cluster_name: app
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 3000 } } }
    - name: limitd
      connect_timeout: 0.5s
      circuit_breakers: { thresholds: [{ max_retries: 1024 }] } # the default of 3 loses calls when a node stops
      health_checks:
        - { timeout: 2s, interval: 2s, no_traffic_interval: 2s, unhealthy_threshold: 2, healthy_threshold: 1, http_health_check: { path: /healthz } }
      # For nodes with TLS, uncomment the marked lines.
      #tls transport_socket:
      #tls   name: envoy.transport_sockets.tls
      #tls   typed_config:
      #tls     "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
      #tls     common_tls_context:
      #tls       tls_params: { tls_maximum_protocol_version: TLSv1_3 }
      #tls       validation_context:
      #tls         trusted_ca: { filename: /etc/limitd/ca.crt }
      #tls         match_typed_subject_alt_names: [{ san_type: DNS, matcher: { exact: n1.limitd.test } }]
      load_assignment:
        cluster_name: limitd
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8381 } } }
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8382 } } }
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8383 } } }
