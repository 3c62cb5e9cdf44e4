# A template for one side of an Envoy row. Its data is a gateway (gateway.go).
static_resources:
  listeners:
    - address: {{address .Addr}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: edge
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      routes:
                        - match: { prefix: / }
                          route: { cluster: app }
{{- if .Limiters}}
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions:
                                    - request_headers: { header_name: x-key, descriptor_key: admitted }
{{- if .Holds}}
                                    - generic_key: { descriptor_key: limitd.hold, descriptor_value: 10m }
                                - apply_on_stream_done: true
                                  hits_addend: { format: "%RESPONSE_CODE%" }
                                  actions:
                                    - metadata:
                                        descriptor_key: limitd.settle
                                        metadata_key: { key: envoy.filters.http.ratelimit, path: [{ key: hold }] }
                                    - generic_key: { descriptor_key: limitd.ok, descriptor_value: 200-299 }
{{- end}}
{{- end}}
                http_filters:
{{- if .Limiters}}
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: bench
                      timeout: 1.5s
                      failure_mode_deny: true
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service: { envoy_grpc: { cluster_name: limiter } }
{{- end}}
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: app
      load_assignment:
        cluster_name: app
        endpoints:
          - lb_endpoints:
              - endpoint: { address: {{address .App}} }
{{- if .Limiters}}
    - name: limiter
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: { http2_protocol_options: {} }
      load_assignment:
        cluster_name: limiter
        endpoints:
          - lb_endpoints:
{{- range .Limiters}}
              - endpoint: { address: {{address .}} }
{{- end}}
{{- end}}
