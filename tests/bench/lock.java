// Prints the seconds to acquire and to release an uncontended lock, one line per lock.
import io.quorate.LockGuard;
import io.quorate.QuorateClient;

class LockBenchmark {
  static final int LOCKS = 1_000;

  public static void main(String[] arguments) {
    var acquired = new long[LOCKS];
    var released = new long[LOCKS];
    try (var client = QuorateClient.open(arguments[0])) {
      client.connected();
      for (int count = 0; count < LOCKS; count++) {
        long began = System.nanoTime();
        LockGuard guard = client.lock("bench/alone").acquire();
        long held = System.nanoTime();
        guard.unlock();
        acquired[count] = held - began;
        released[count] = System.nanoTime() - held;
      }
    }
    for (int count = 0; count < LOCKS; count++) {
      System.out.println(acquired[count] / 1e9 + " " + released[count] / 1e9);
    }
  }
}
