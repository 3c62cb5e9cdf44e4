import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.sync.RedisScriptingCommands;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.masterreplica.MasterReplica;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.BinaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.redisson.Redisson;
import org.redisson.api.RScript;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.UnifiedJedis;

/** Counts through cluster and Sentinel clients, set up as docs/clients.md says. */
public final class Modes {
  private static final String HOST = "127.0.0.1";
  private static final String SCRIPT = "return redis.call('incr', KEYS[1])";
  private static final Duration TIMEOUT = Duration.ofSeconds(5);

  private static void trust(Path ca) throws Exception {
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(Files.newInputStream(ca)));
    Path file = ca.resolveSibling("ca.jks");
    try (OutputStream out = Files.newOutputStream(file)) {
      store.store(out, new char[0]);
    }
    System.setProperty("javax.net.ssl.trustStore", file.toString());
  }

  private static BinaryOperator<String> counting(UnifiedJedis client) {
    return (operation, key) -> String.valueOf(client.eval(SCRIPT, 1, key));
  }

  private static BinaryOperator<String> counting(RedisScriptingCommands<String, String> client) {
    return (operation, key) -> client.<Long>eval(SCRIPT, ScriptOutputType.INTEGER, key).toString();
  }

  private static BinaryOperator<String> counting(Config config) {
    RScript script = Redisson.create(config).getScript(StringCodec.INSTANCE);
    return (operation, key) -> script.<Long>eval(key, RScript.Mode.READ_WRITE, SCRIPT, RScript.ReturnType.LONG, List.of(key)).toString();
  }

  public static void main(String[] args) throws Exception {
    trust(Path.of(args[0]));
    String password = args[1];
    int cluster = Integer.parseInt(args[2]);
    List<Integer> sentinels = Stream.of(args[3].split(",")).map(Integer::valueOf).toList();
    Map<String, BinaryOperator<String>> clients = new TreeMap<>();

    var login = DefaultJedisClientConfig.builder().password(password).sslOptions(SslOptions.defaults()).timeoutMillis((int) TIMEOUT.toMillis()).build();
    clients.put("Jedis/sentinel", counting(RedisSentinelClient.builder().masterName("mymaster")
        .sentinels(sentinels.stream().map(port -> new HostAndPort(HOST, port)).collect(Collectors.toSet())).clientConfig(login).sentinelClientConfig(login).build()));

    RedisURI master = RedisURI.Builder.redis(HOST).withSsl(true).withPassword(password.toCharArray()).withTimeout(TIMEOUT).build();
    master.setSentinelMasterId("mymaster");
    for (int port : sentinels) {
      master.getSentinels().add(RedisURI.Builder.redis(HOST, port).withSsl(true).withPassword(password.toCharArray()).withTimeout(TIMEOUT).build());
    }
    clients.put("Lettuce/sentinel", counting(MasterReplica.connect(RedisClient.create(), io.lettuce.core.codec.StringCodec.UTF8, master).sync()));

    RedisClusterClient shard = RedisClusterClient.create(
        RedisURI.Builder.redis(HOST, cluster).withSsl(true).withPassword(password.toCharArray()).withTimeout(TIMEOUT).build());
    var refresh = ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(1)).build();
    shard.setOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh).build());
    clients.put("Lettuce/cluster", counting(shard.connect().sync()));

    Config redisson = new Config().setPassword(password);
    redisson.useSentinelServers().setMasterName("mymaster").setSentinelPassword(password)
        .addSentinelAddress(sentinels.stream().map(port -> "rediss://" + HOST + ":" + port).toArray(String[]::new));
    clients.put("Redisson/sentinel", counting(redisson));
    Lines.serve(clients);
  }
}
