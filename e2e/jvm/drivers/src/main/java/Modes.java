import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.sync.RedisScriptingCommands;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.BinaryOperator;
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
    int sentinel = Integer.parseInt(args[3]);
    Map<String, BinaryOperator<String>> clients = new TreeMap<>();

    var login = DefaultJedisClientConfig.builder().password(password).sslOptions(SslOptions.defaults()).timeoutMillis((int) TIMEOUT.toMillis()).build();
    clients.put("Jedis/sentinel", counting(RedisSentinelClient.builder().masterName("mymaster")
        .sentinels(Set.of(new HostAndPort(HOST, sentinel))).clientConfig(login).sentinelClientConfig(login).build()));

    RedisURI sentinelUri = RedisURI.Builder.redis(HOST, sentinel).withSsl(true).withPassword(password.toCharArray()).build();
    RedisURI master = RedisURI.builder().withSentinel(sentinelUri).withSentinelMasterId("mymaster")
        .withSsl(true).withPassword(password.toCharArray()).withTimeout(TIMEOUT).build();
    clients.put("Lettuce/sentinel", counting(RedisClient.create(master).connect().sync()));

    RedisClusterClient shard = RedisClusterClient.create(
        RedisURI.Builder.redis(HOST, cluster).withSsl(true).withPassword(password.toCharArray()).withTimeout(TIMEOUT).build());
    var refresh = ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(1)).build();
    shard.setOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh).build());
    clients.put("Lettuce/cluster", counting(shard.connect().sync()));

    Config redisson = new Config().setPassword(password);
    redisson.useSentinelServers().setMasterName("mymaster").addSentinelAddress("rediss://" + HOST + ":" + sentinel).setSentinelPassword(password);
    clients.put("Redisson/sentinel", counting(redisson));
    Lines.serve(clients);
  }
}
