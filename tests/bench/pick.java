// Prints the nanoseconds of one pick with its report: 1,000 endpoints, one thread, no server.
import io.quorate.Instance;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.QuorateClient;
import io.quorate.RegisterOptions;
import io.quorate.Service;
import java.util.ArrayList;
import java.util.Arrays;

class PickBenchmark {
  static final int ENDPOINTS = 1_000;
  static final int PICKS = 1_000_000;

  public static void main(String[] arguments) {
    var instances = new ArrayList<Instance>();
    for (int number = 0; number < ENDPOINTS; number++) {
      var options = new RegisterOptions().weight(1 + number % 5);
      instances.add(Instance.of("127.0.0.1:" + (1_000 + number), options));
    }
    // Nothing listens on port 1, so the static instances are used.
    try (var client =
        QuorateClient.builder().endpoints("127.0.0.1:1").staticInstances("bench", instances).build()) {
      client.discover("bench");
      Service service = client.service("bench");
      // The median leaves out the first run, in which the JIT compiles.
      var runs = new double[5];
      Arrays.setAll(runs, run -> measure(service));
      Arrays.sort(runs);
      System.out.println(runs[2]);
    }
  }

  static double measure(Service service) {
    long length = 0;
    long began = System.nanoTime();
    for (int count = 0; count < PICKS; count++) {
      Pick pick = service.pick();
      length += pick.address().length();
      pick.report(Outcome.OK);
    }
    long elapsed = System.nanoTime() - began;
    if (length == 0) {
      throw new IllegalStateException("nothing was picked");
    }
    return (double) elapsed / PICKS;
  }
}
