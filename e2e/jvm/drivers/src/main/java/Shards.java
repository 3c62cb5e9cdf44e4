import io.github.bucket4j.BucketConfiguration;
import io.github.bucket4j.redis.lettuce.Bucket4jLettuce;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.api.sync.RedisAdvancedClusterCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.BiFunction;
import java.util.function.BinaryOperator;
import java.util.function.Supplier;
import java.util.stream.Stream;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClusterClient;

/** Counts through the cluster client of Jedis or Lettuce. e2e/shards/drivers_test.go has the protocol. */
public final class Shards {
  private static final int LIMIT = 10_000;
  private static final String YEARLY = "10000/365d";
  private static final Map<String, BinaryOperator<String>> USES = new TreeMap<>();

  private static <C> void add(String name, C client, BiFunction<C, String, Object> hit) {
    USES.put(name, (operation, key) -> String.valueOf(hit.apply(client, key)));
  }

  /** Returns the count, given the position of the remaining units among a reply's numbers. */
  private static long count(Object reply, int position) {
    return LIMIT - Long.parseLong(Clients.flat(reply).split(" ")[position]);
  }

  private static CommandArguments command(String name) {
    return new CommandArguments(() -> name.getBytes(StandardCharsets.UTF_8));
  }

  private static void jedis(int port, String password) {
    Supplier<RedisClusterClient> connect = () -> RedisClusterClient.builder().nodes(Set.of(new HostAndPort("127.0.0.1", port)))
        .clientConfig(DefaultJedisClientConfig.builder().password(password).build()).build();
    add("throttle", connect.get(), (r, key) -> count(r.executeCommand(command("CL.THROTTLE").key(key).addObjects(LIMIT - 1, 1, 3600)), 2));
    add("takeall", connect.get(), (r, key) -> count(r.executeCommand(command("RL.TAKEALL").add(2).key(key).add(YEARLY).key(key + ":2").add(YEARLY)), 5));
    add("incr", connect.get(), RedisClusterClient::incr);
    add("pipeline", connect.get(), (r, key) -> {
      try (var pipeline = r.pipelined()) {
        var reply = pipeline.incr(key);
        pipeline.sync();
        return reply.get();
      }
    });
  }

  private static CommandArgs<String, String> arguments() {
    return new CommandArgs<>(StringCodec.UTF8);
  }

  private static Object dispatch(RedisAdvancedClusterCommands<String, String> r, String name, CommandArgs<String, String> arguments) {
    return r.dispatch(new Clients.Keyword(name), new ArrayOutput<>(StringCodec.UTF8), arguments);
  }

  private static void lettuce(int port, String password, List<String> options) {
    Supplier<io.lettuce.core.cluster.RedisClusterClient> create = () -> {
      var client = io.lettuce.core.cluster.RedisClusterClient.create("redis://:" + password + "@127.0.0.1:" + port);
      if (options.contains("validateClusterNodeMembership")) {
        client.setOptions(ClusterClientOptions.builder().validateClusterNodeMembership(false).build());
      }
      return client;
    };
    if (options.contains("crowd")) {
      add("crowd", Stream.generate(() -> create.get().connect().async()).limit(16).toList(), (all, key) -> {
        var replies = all.stream().map(r -> r.incr(key + all.indexOf(r))).toList();
        return Clients.flat(replies.stream().map(reply -> reply.toCompletableFuture().join()).distinct().toList());
      });
      return;
    }
    add("throttle", create.get().connect().sync(),
        (r, key) -> count(dispatch(r, "CL.THROTTLE", arguments().addKey(key).add(LIMIT - 1).add(1).add(3600)), 2));
    add("takeall", create.get().connect().sync(),
        (r, key) -> count(dispatch(r, "RL.TAKEALL", arguments().add(2).addKey(key).add(YEARLY).addKey(key + ":2").add(YEARLY)), 5));
    add("incr", create.get().connect().sync(), (r, key) -> r.incr(key));
    BucketConfiguration limit = BucketConfiguration.builder().addLimit(b -> b.capacity(LIMIT).refillGreedy(1, Duration.ofHours(1))).build();
    add("bucket4j", Bucket4jLettuce.casBasedBuilder(create.get()).build(),
        (buckets, key) -> LIMIT - buckets.getProxy(key.getBytes(StandardCharsets.UTF_8), () -> limit).tryConsumeAndReturnRemaining(1).getRemainingTokens());
  }

  public static void main(String[] args) throws IOException {
    int port = Integer.parseInt(args[1]);
    if (args[0].equals("Jedis")) {
      jedis(port, args[2]);
    } else {
      lettuce(port, args[2], List.of(args));
    }
    Lines.serve(USES);
  }
}
