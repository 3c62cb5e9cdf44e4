# Limits an application on port 3000 with the domain of ratelimit.yaml.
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
                normalize_path: true
                merge_slashes: true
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
                      rate_limits:
                        - actions:
                            - remote_address: {}
                        - actions:
                            - remote_address: {}
                            - request_headers: { header_name: ":path", descriptor_key: path }
                http_filters:
                  # This comes first, to answer preflights before the check and to let pages read refusals.
                  - name: envoy.filters.http.cors
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
                  # The rate limit filter appends limitd's header to one that the client has sent.
                  - name: envoy.filters.http.header_mutation
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
                      mutations:
                        request_mutations: [{ remove: limitd-flags }, { remove: limitd_flags }]
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: edge
                      timeout: 0.25s
                      failure_mode_deny: true
                      status_on_error: { code: ServiceUnavailable }
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: { cluster_name: limitd }
                          initial_metadata:
                            - { key: authorization, value: "Bearer gateway:change-me" }
                          retry_policy: # nothing was charged in these cases, so ask another node
                            retry_on: connect-failure,refused-stream,reset-before-request,unavailable
                            num_retries: 2
                            retry_back_off: { base_interval: 0.01s, max_interval: 10s } # Envoy also ends each try after max_interval
                            host_selection_retry_max_attempts: 5
                            retry_host_predicate:
                              - name: envoy.retry_host_predicates.previous_hosts
                                typed_config: { "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate }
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
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: { http2_protocol_options: {} }
      health_checks:
        - { timeout: 2s, interval: 2s, no_traffic_interval: 2s, unhealthy_threshold: 2, healthy_threshold: 1, grpc_health_check: {} }
      # For nodes with TLS, uncomment the marked lines.
      #tls transport_socket:
      #tls   name: envoy.transport_sockets.tls
      #tls   typed_config:
      #tls     "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
      #tls     common_tls_context:
      #tls       alpn_protocols: [h2] # or every health check fails
      #tls       tls_params: { tls_maximum_protocol_version: TLSv1_3 }
      #tls       validation_context:
      #tls         trusted_ca: { filename: /etc/limitd/ca.crt }
      #tls         match_typed_subject_alt_names: [{ san_type: DNS, matcher: { suffix: .limitd.test } }]
      load_assignment:
        cluster_name: limitd
        endpoints:
          - lb_endpoints: # one for each node
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 9381 } } }
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 9382 } } }
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 9383 } } }
