package example;

import io.lettuce.core.codec.ByteArrayCodec;
import io.lettuce.core.output.ArrayOutput;
import jakarta.servlet.http.HttpServletRequest;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.dao.DataAccessException;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceConnection;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;

/**
 * Counts failed logins under examples/policies/01-login.toml, with Spring's own Redis connection.
 * Apply that policy, and run: mvn && java -cp 'target/classes:target/dependency/*' example.Login
 */
@SpringBootApplication
@RestController
public class Login {
  private final RedisConnectionFactory limitd;

  Login(RedisConnectionFactory limitd) {
    this.limitd = limitd;
  }

  @PostMapping("/login")
  ResponseEntity<Void> login(@RequestParam String user, @RequestParam String password, HttpServletRequest request) {
    // The name makes both commands safe to repeat, as Lettuce does after a lost connection.
    String hold = UUID.randomUUID().toString();
    List<?> reply = call("RL.CHECK", "login", "user=" + user, "ip=" + request.getRemoteAddr(), "device=new", "HOLD", hold, "10s");
    if (!reply.get(0).equals(1L)) {
      long retryAfterMs = (Long) reply.get(3);
      return ResponseEntity.status(429).header("Retry-After", String.valueOf((retryAfterMs + 999) / 1000)).build();
    }
    boolean right = false;
    try {
      right = user.equals("ann") && password.equals("change-me"); // your own check
    } finally {
      call("RL.COMMIT", hold, "OUTCOME", right ? "ok" : "fail");
    }
    return ResponseEntity.status(right ? 200 : 401).build();
  }

  @ExceptionHandler(DataAccessException.class)
  ResponseEntity<Void> failClosed() {
    return ResponseEntity.status(503).build();
  }

  private List<?> call(String command, String... args) {
    byte[][] bytes = Arrays.stream(args).map(arg -> arg.getBytes(StandardCharsets.UTF_8)).toArray(byte[][]::new);
    try (var connection = (LettuceConnection) limitd.getConnection()) {
      return (List<?>) connection.execute(command, new ArrayOutput<>(ByteArrayCodec.INSTANCE), bytes);
    }
  }

  public static void main(String[] args) {
    SpringApplication.run(Login.class, args);
  }
}
