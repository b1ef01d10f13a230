package io.quorate;

import io.quorate.internal.QuorateKt;
import io.quorate.internal.RawLog;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.event.Level;

/** Forwards the core's log records to SLF4J, under the logger {@code io.quorate}. */
final class Logs {
  static final Logger LOGGER = LoggerFactory.getLogger("io.quorate");

  /** The core numbers its levels from 1, in this order. */
  private static final List<Level> LEVELS =
      List.of(Level.TRACE, Level.DEBUG, Level.INFO, Level.WARN, Level.ERROR);

  private static @Nullable Thread reader;

  private Logs() {}

  static synchronized void start() {
    updateLevel();
    // An exception from a logger ends the thread.
    if (reader == null || !reader.isAlive()) {
      reader = new Thread(null, Logs::read, "quorate-logs", 0, false);
      reader.setDaemon(true);
      reader.start();
    }
  }

  /** Forwards the records that the reader has not fetched yet. */
  static void flush() {
    QuorateKt.nextLogs(false).forEach(Logs::forward);
  }

  private static void read() {
    while (true) {
      QuorateKt.nextLogs(true).forEach(Logs::forward);
      updateLevel();
    }
  }

  private static void forward(RawLog record) {
    LoggerFactory.getLogger("io." + record.getTarget().replace("::", "."))
        .atLevel(LEVELS.get(record.getLevel() - 1))
        .log("{}", record.getMessage());
  }

  private static void updateLevel() {
    Level lowest =
        LEVELS.stream().filter(LOGGER::isEnabledForLevel).findFirst().orElse(Level.ERROR);
    QuorateKt.setLogLevel(LEVELS.indexOf(lowest) + 1);
  }
}
