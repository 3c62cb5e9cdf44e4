import io.lettuce.core.RedisFuture;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Pipeline;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.Response;

/** Drives Jedis or Lettuce with their defaults. e2e/clients/README.md has the protocol. */
public final class Clients {
  private interface Driver {
    Object call(String[] command) throws Exception;

    /** Sends a command n times without waiting, and returns how to get each reply. */
    List<Callable<Object>> pipe(int n, String[] command);
  }

  private record Jedis(RedisClient client) implements Driver {
    private static CommandArguments arguments(String[] command) {
      return new CommandArguments(() -> command[0].getBytes(StandardCharsets.UTF_8)).addObjects((Object[]) rest(command));
    }

    @Override
    public Object call(String[] command) {
      return client.executeCommand(arguments(command));
    }

    @Override
    public List<Callable<Object>> pipe(int n, String[] command) {
      List<Callable<Object>> replies = new ArrayList<>();
      try (Pipeline pipeline = client.pipelined()) {
        for (int i = 0; i < n; i++) {
          Response<Object> reply = pipeline.sendCommand(arguments(command));
          replies.add(reply::get);
        }
      }
      return replies;
    }
  }

  record Keyword(String text) implements ProtocolKeyword {
    @Override
    public byte[] getBytes() {
      return text.getBytes(StandardCharsets.UTF_8);
    }
  }

  private record Lettuce(StatefulRedisConnection<String, String> connection) implements Driver {
    private RedisFuture<List<Object>> send(String[] command) {
      var arguments = new CommandArgs<>(StringCodec.UTF8).addValues(rest(command));
      return connection.async().dispatch(new Keyword(command[0]), new ArrayOutput<>(StringCodec.UTF8), arguments);
    }

    @Override
    public Object call(String[] command) throws Exception {
      return send(command).get();
    }

    @Override
    public List<Callable<Object>> pipe(int n, String[] command) {
      List<Callable<Object>> replies = new ArrayList<>();
      for (int i = 0; i < n; i++) {
        replies.add(send(command)::get);
      }
      return replies;
    }
  }

  private static Driver connect(String library, String host, int port, String user, String password) {
    String login = password.isEmpty() ? "" : user + ":" + password + "@";
    String uri = "redis://" + login + host + ":" + port;
    if (library.equals("jedis")) {
      return new Jedis(RedisClient.create(uri));
    }
    return new Lettuce(io.lettuce.core.RedisClient.create(RedisURI.create(uri)).connect());
  }

  private static String[] rest(String[] words) {
    return Arrays.copyOfRange(words, 1, words.length);
  }

  static String flat(Object reply) {
    if (reply instanceof List<?> items) {
      return items.stream().map(Clients::flat).collect(Collectors.joining(" "));
    }
    return reply instanceof byte[] text ? new String(text, StandardCharsets.UTF_8).strip() : String.valueOf(reply).strip();
  }

  private static String count(List<Callable<Object>> replies) {
    int allowed = 0;
    int errors = 0;
    for (Callable<Object> reply : replies) {
      try {
        allowed += flat(reply.call()).startsWith("0 ") ? 1 : 0;
      } catch (Exception e) {
        errors++;
      }
    }
    return allowed + " " + (replies.size() - allowed - errors) + " " + errors;
  }

  /** Returns an error and its causes on one line. */
  static String describe(Throwable error) {
    String text = error.toString().replace('\n', ' ');
    return error.getCause() == null ? text : text + ": " + describe(error.getCause());
  }

  private static String version(String library) {
    Class<?> type = library.equals("jedis") ? RedisClient.class : RedisURI.class;
    return type.getProtectionDomain().getCodeSource().getLocation().getPath().replaceAll(".*-([0-9.]*[0-9]).*", "$1");
  }

  public static void main(String[] args) throws Exception {
    Driver driver = null;
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null && !line.equals("quit"); line = in.readLine()) {
      String[] words = line.split(" ");
      try {
        if (driver == null) {
          driver = connect(args[0], args[1], Integer.parseInt(args[2]), args[3], args[4]);
        }
        System.out.println("ok " + switch (words[0]) {
          case "call" -> flat(driver.call(rest(words)));
          case "pipe" -> count(driver.pipe(Integer.parseInt(words[1]), rest(rest(words))));
          default -> version(args[0]);
        });
      } catch (Exception e) {
        System.out.println("err " + describe(e));
      }
    }
    System.exit(0);
  }
}
