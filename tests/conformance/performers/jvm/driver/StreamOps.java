package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.LONG;

import io.quorate.CancelledException;
import io.quorate.EventStream;
import io.quorate.WatchOptions;
import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** The ops of watches and observers. */
final class StreamOps {
  static void watch(Command c) {
    var options = new WatchOptions();
    c.optional("prefix", FLAG).ifPresent(options::prefix);
    c.optional("start_revision", LONG).ifPresent(options::startRevision);
    c.optional("previous", FLAG).ifPresent(options::previous);
    c.bind(c.client().watch(c.bytes("key"), options));
  }

  static void watchService(Command c) {
    c.bind(c.client().watchService(c.text("service")));
  }

  static void observe(Command c) {
    c.bind(c.client().election(c.text("name")).observe());
  }

  /** The timeout cancels the call, which every form can do, and which must lose no item. */
  static Fields next(Command c) {
    Duration timeout = c.timeout();
    var late = new CompletableFuture<Void>();
    if (timeout != null) {
      late.completeOnTimeout(null, timeout.toMillis(), TimeUnit.MILLISECONDS).thenRun(c::cancel);
    }
    try {
      return c.callOptional(c.named("watch", EventStream.class), "next")
          .map(Values::streamItem)
          .orElseGet(() -> new Fields().set("end", true));
    } catch (CancelledException | CancellationException error) {
      throw late.isDone() ? new DriverException("timeout", "no item within " + timeout) : error;
    }
  }

  static void closeWatch(Command c) {
    c.named("watch", EventStream.class).close();
  }
}
