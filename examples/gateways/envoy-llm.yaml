# A token budget for an API like OpenAI's or Anthropic's on port 3000, with the policy "tokens" of envoy-holds.toml.
static_resources:
  listeners:
    - address:
        socket_address: { address: 127.0.0.1, port_value: 8080 }
      per_connection_buffer_limit_bytes: 16777216 # a longer response that is not streamed fails, and is free
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: edge
                use_remote_address: true
                xff_num_trusted_hops: 0 # the number of HTTP load balancers in front
                access_log:
                  - name: envoy.access_loggers.stdout
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
                      log_format:
                        json_format:
                          tenant: "%REQ(x-tenant)%"
                          status: "%RESPONSE_CODE%"
                          # The route charges this too: OpenAI's total, or the sum of Anthropic's parts once the output is known.
                          tokens: &tokens >-
                            %TYPED_CEL(int(has(metadata.filter_metadata.llm.tokens) ? metadata.filter_metadata.llm.tokens :
                            metadata.filter_metadata.llm.input + metadata.filter_metadata.llm.output +
                            (has(metadata.filter_metadata.llm.cache_write) ? metadata.filter_metadata.llm.cache_write : 0.0) +
                            (has(metadata.filter_metadata.llm.cache_read) ? metadata.filter_metadata.llm.cache_read : 0.0)))%
                          denied_by: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:rule)%"
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      routes:
                        - match: { safe_regex: { regex: "/v1/(chat/completions|responses|messages)" } }
                          route:
                            cluster: app
                            timeout: 0s
                            max_stream_duration: { max_stream_duration: 540s } # below limitd.hold
                          request_headers_to_remove: [accept-encoding] # the usage must be readable
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions: # reserve
                                    - generic_key: { descriptor_key: limitd.hold, descriptor_value: 10m }
                                    - generic_key: { descriptor_key: tokens, descriptor_value: "8000" }
                                    - request_headers: { header_name: x-tenant, descriptor_key: tenant, skip_if_absent: true }
                                - apply_on_stream_done: true # settle
                                  hits_addend: { format: "%RESPONSE_CODE%" }
                                  actions:
                                    - metadata:
                                        descriptor_key: limitd.settle
                                        metadata_key: { key: envoy.filters.http.ratelimit, path: [{ key: hold }] }
                                    - generic_key: { descriptor_key: limitd.ok, descriptor_value: 200-299 }
                                    # Not 502 or 504, which Envoy answers when a completion breaks off or takes too long.
                                    - generic_key: { descriptor_key: limitd.free, descriptor_value: "400-501,503,529" }
                                - apply_on_stream_done: true # the actual cost, if the response has stated it
                                  hits_addend: { format: *tokens }
                                  actions:
                                    - generic_key: { descriptor_key: limitd.cost, descriptor_value: tokens }
                http_filters:
                  # Any filter will do that authenticates the caller and replaces x-tenant.
                  - name: envoy.filters.http.api_key_auth
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuth
                      credentials: [{ client: acme, key: acme-change-me }]
                      key_sources: [{ header: authorization }, { header: x-api-key }]
                      forwarding: { header: x-tenant, hide_credentials: true }
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: tokens
                      timeout: 1.5s # above limits.request_timeout
                      failure_mode_deny: true
                      status_on_error: { code: ServiceUnavailable }
                      response_headers_to_add: # or a client may sleep for hours; Envoy leaves out an empty header
                        - header: { key: x-should-retry, value: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:should_retry)%" }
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
                  - name: envoy.filters.http.json_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.json_to_metadata.v3.JsonToMetadata
                      response_rules:
                        allow_content_types_regex: { regex: "application/json(;.*)?" }
                        rules:
                          - { selectors: [{ key: usage }, { key: total_tokens }], on_present: { metadata_namespace: llm, key: tokens, type: NUMBER } }
                          - { selectors: [{ key: usage }, { key: output_tokens }], on_present: { metadata_namespace: llm, key: output, type: NUMBER } }
                          - { selectors: [{ key: usage }, { key: input_tokens }], on_present: { metadata_namespace: llm, key: input, type: NUMBER } }
                          - { selectors: [{ key: usage }, { key: cache_creation_input_tokens }], on_present: { metadata_namespace: llm, key: cache_write, type: NUMBER } }
                          - { selectors: [{ key: usage }, { key: cache_read_input_tokens }], on_present: { metadata_namespace: llm, key: cache_read, type: NUMBER } }
                  - name: envoy.filters.http.sse_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.sse_to_metadata.v3.SseToMetadata
                      response_rules:
                        max_event_size: 10485760 # the last event of /v1/responses repeats the whole output
                        content_parser:
                          name: envoy.content_parsers.json
                          typed_config:
                            "@type": type.googleapis.com/envoy.extensions.content_parsers.json.v3.JsonContentParser
                            rules:
                              - rule: { selectors: [{ key: response }, { key: usage }, { key: total_tokens }], on_present: { metadata_namespace: llm, key: tokens, type: NUMBER } }
                              - rule: { selectors: [{ key: usage }, { key: total_tokens }], on_present: { metadata_namespace: llm, key: tokens, type: NUMBER } }
                              - rule: { selectors: [{ key: usage }, { key: output_tokens }], on_present: { metadata_namespace: llm, key: output, type: NUMBER } }
                              - rule: { selectors: [{ key: usage }, { key: input_tokens }], on_present: { metadata_namespace: llm, key: input, type: NUMBER } }
                              - rule: { selectors: [{ key: usage }, { key: cache_creation_input_tokens }], on_present: { metadata_namespace: llm, key: cache_write, type: NUMBER } }
                              - rule: { selectors: [{ key: usage }, { key: cache_read_input_tokens }], on_present: { metadata_namespace: llm, key: cache_read, type: NUMBER } }
                              # Anthropic's first event. Its output_tokens is not final, and would make a hang-up cheap.
                              - rule: { selectors: [{ key: message }, { key: usage }, { key: input_tokens }], on_present: { metadata_namespace: llm, key: input, type: NUMBER } }
                              - rule: { selectors: [{ key: message }, { key: usage }, { key: cache_creation_input_tokens }], on_present: { metadata_namespace: llm, key: cache_write, type: NUMBER } }
                              - rule: { selectors: [{ key: message }, { key: usage }, { key: cache_read_input_tokens }], on_present: { metadata_namespace: llm, key: cache_read, type: NUMBER } }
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
