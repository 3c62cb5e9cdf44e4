import io.github.bucket4j.Bucket;
import io.github.bucket4j.BucketConfiguration;
import io.github.bucket4j.distributed.ExpirationAfterWriteStrategy;
import io.github.bucket4j.redis.lettuce.Bucket4jLettuce;
import io.lettuce.core.RedisClient;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.BinaryOperator;
import org.redisson.Redisson;
import org.redisson.api.RRateLimiter;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Drives Redisson's RRateLimiter and bucket4j. e2e/libraries/README.md has the protocol. */
public final class Libraries {
  private static final Duration DAY = Duration.ofDays(1);

  private static String verdict(boolean allowed, long remaining) {
    return (allowed ? "allow " : "deny ") + remaining;
  }

  private static BinaryOperator<String> redisson(String uri) {
    Config config = new Config();
    config.useSingleServer().setAddress(uri);
    RedissonClient client = Redisson.create(config);
    return (operation, key) -> {
      RRateLimiter limiter = client.getRateLimiter(key);
      limiter.trySetRate(RateType.OVERALL, 3, DAY, DAY);
      return switch (operation) {
        case "hit" -> verdict(limiter.tryAcquire(), limiter.availablePermits());
        case "peek" -> String.valueOf(limiter.availablePermits());
        case "reset" -> String.valueOf(limiter.delete());
        default -> "-";
      };
    };
  }

  private static BinaryOperator<String> bucket4j(String uri) {
    var buckets = Bucket4jLettuce.casBasedBuilder(RedisClient.create(uri))
        .expirationAfterWrite(ExpirationAfterWriteStrategy.basedOnTimeForRefillingBucketUpToMax(DAY)).build();
    BucketConfiguration limit = BucketConfiguration.builder().addLimit(b -> b.capacity(3).refillGreedy(3, DAY)).build();
    return (operation, key) -> {
      Bucket bucket = buckets.getProxy(key.getBytes(StandardCharsets.UTF_8), () -> limit);
      switch (operation) {
        case "hit" -> {
          return verdict(bucket.tryConsume(1), bucket.getAvailableTokens());
        }
        case "refund" -> bucket.addTokens(1);
        case "reset" -> bucket.reset();
        default -> {}
      }
      return String.valueOf(bucket.getAvailableTokens());
    };
  }

  public static void main(String[] args) throws IOException {
    String uri = "redis://127.0.0.1:" + args[0];
    Lines.serve(new TreeMap<>(Map.of("Redisson", redisson(uri), "bucket4j", bucket4j(uri))));
  }
}
