# A lockout after failed logins, with the policy "logins" of envoy-holds.toml. The application on port 3000
# takes {"username": ..., "password": ...} at POST /login, and answers 200 only if the password is right.
#
# Before you use it, check these things about your application:
#
#   - The statuses in limitd.ok must mean that the password was right, because they clear the user's
#     failures. An HTML form often answers 200 to a wrong password and 302 to a right one.
#   - The application must check passwords only at POST /login. The example refuses the common other
#     spellings of that path, and every other method except OPTIONS, so serve the login page from
#     another path.
#   - A wrong password must never give 503 or a dropped connection. Those are free, so that an
#     outage locks nobody out.
#   - The application must read the same name as Envoy, which takes the body's last username. If it
#     also accepts Username or a query parameter, as Go's JSON decoder and Rails do, only the limit
#     by address is safe.
#   - The policy counts Ann and ann as one user. If they are two accounts, remove user = "lower", or
#     a login to one clears the failures of the other.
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
                path_with_escaped_slashes_action: REJECT_REQUEST
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      routes:
                        - match: # the login and nothing else, because a 200 here clears the user's failures
                            path: /login
                            headers: [{ name: ":method", string_match: { exact: POST } }]
                          route:
                            cluster: app
                            max_stream_duration: { max_stream_duration: 20s } # below limitd.hold
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions: # reserve
                                    - generic_key: { descriptor_key: limitd.hold, descriptor_value: 30s }
                                    - remote_address: {}
                                    - metadata:
                                        descriptor_key: user
                                        metadata_key: { key: login, path: [{ key: user }] }
                                        skip_if_absent: true # otherwise a request without a name is not checked
                                - apply_on_stream_done: true # settle
                                  hits_addend: { format: "%RESPONSE_CODE%" }
                                  actions:
                                    - metadata:
                                        descriptor_key: limitd.settle
                                        metadata_key: { key: envoy.filters.http.ratelimit, path: [{ key: hold }] }
                                    - generic_key: { descriptor_key: limitd.ok, descriptor_value: "200" }
                                    - generic_key: { descriptor_key: limitd.free, descriptor_value: "503" } # the application is down, or drops the connection
                        - match: # other methods and spellings, which the application might take for a login too
                            safe_regex: { regex: "(?i)(/;[^/]*)*/login([;.][^/]*)?/?(;[^/]*)?" }
                            headers: [{ name: ":method", string_match: { exact: OPTIONS }, invert_match: true }] # a browser's preflight
                          direct_response: { status: 404 }
                        - match: { prefix: / }
                          route: { cluster: app }
                          typed_per_filter_config:
                            envoy.filters.http.json_to_metadata:
                              "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                              disabled: true
                http_filters:
                  - name: envoy.filters.http.json_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.json_to_metadata.v3.JsonToMetadata
                      request_rules:
                        allow_content_types_regex: { regex: "application/json(;.*)?" }
                        rules:
                          - selectors: [{ key: username }]
                            on_present: { metadata_namespace: login, key: user, type: STRING }
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: logins
                      timeout: 1.5s # above limits.request_timeout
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
        - { timeout: 1s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 1, healthy_threshold: 1, grpc_health_check: {} }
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
