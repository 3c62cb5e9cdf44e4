import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.function.BinaryOperator;

/** The protocol of e2e/libraries/README.md. */
final class Lines {
  private Lines() {}

  /** Each library takes an operation and a key. */
  static void serve(Map<String, BinaryOperator<String>> libraries) throws IOException {
    System.out.println(String.join(" ", libraries.keySet()));
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      try {
        System.out.println(libraries.get(words[0]).apply(words[1], words[2]));
      } catch (RuntimeException e) {
        System.out.println("error " + Clients.describe(e));
      }
    }
    System.exit(0);
  }
}
