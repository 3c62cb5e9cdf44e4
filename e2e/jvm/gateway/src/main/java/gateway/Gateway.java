package gateway;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.gateway.filter.ratelimit.KeyResolver;
import org.springframework.context.annotation.Bean;
import reactor.core.publisher.Mono;

/** A Spring Cloud Gateway that knows only Redis. */
@SpringBootApplication
public class Gateway {
  @Bean
  KeyResolver byUser() {
    return exchange -> Mono.justOrEmpty(exchange.getRequest().getQueryParams().getFirst("user"));
  }

  public static void main(String[] args) {
    SpringApplication.run(Gateway.class, args);
  }
}
