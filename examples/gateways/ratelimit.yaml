# A configuration of envoyproxy/ratelimit, for `limitd policy import --envoy`.
domain: edge
descriptors:
  - key: remote_address
    rate_limit:
      unit: minute
      requests_per_unit: 1000
    descriptors:
      - key: path
        value: /login*
        share_threshold: true
        rate_limit:
          unit: minute
          requests_per_unit: 5
  - key: remote_address
    value: 192.0.2.10
    rate_limit:
      unlimited: true
