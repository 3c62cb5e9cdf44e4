server.address: 127.0.0.1
spring.data.redis.host: 127.0.0.1
management.endpoint.health.show-components: always
spring.cloud.gateway.server.webflux.routes:
  - id: app
    uri: ${app}
    predicates: [Path=/api/**]
    filters:
      - name: RequestRateLimiter
        args: # 1,000 requests, and one more each hour
          redis-rate-limiter.replenishRate: 1
          redis-rate-limiter.requestedTokens: 3600
          redis-rate-limiter.burstCapacity: 3600000
