package io.quorate;

import io.quorate.internal.QuorateKt;
import io.quorate.internal.RawLog;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.event.Level;
import org.slf4j.helpers.NOPLogger;

/** Forwards the core's log records to SLF4J, under the logger {@code io.quorate}. */
final class Logs {
  static final Logger LOGGER = LoggerFactory.getLogger("io.quorate");

  /** The core numbers its levels from 1, in this order. */
  private static final List<Level> LEVELS =
      List.of(Level.TRACE, Level.DEBUG, Level.INFO, Level.WARN, Level.ERROR);

  /** Without a provider, SLF4J discards everything, so notices go to standard error. */
  private static final boolean NO_PROVIDER = LOGGER instanceof NOPLogger;

  private static @Nullable Thread reader;

  private Logs() {}

  static synchronized void start() {
    updateLevel();
    // An Error from a logger ends the thread.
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

  /** Reports a failure in the background, also if the program has set up no logging. */
  static void notice(String message, Throwable failure) {
    if (NO_PROVIDER) {
      System.err.println("quorate: warning: " + message);
      failure.printStackTrace();
    } else {
      LOGGER.warn(message, failure);
    }
  }

  private static void read() {
    while (true) {
      QuorateKt.nextLogs(true).forEach(Logs::forward);
      updateLevel();
    }
  }

  private static void forward(RawLog record) {
    if (NO_PROVIDER && record.getTarget().equals("quorate::notice")) {
      System.err.println("quorate: warning: " + record.getMessage());
    }
    try {
      LoggerFactory.getLogger("io." + record.getTarget().replace("::", "."))
          .atLevel(LEVELS.get(record.getLevel() - 1))
          .log("{}", record.getMessage());
    } catch (RuntimeException failure) {
      // The logger may take later records.
      failure.printStackTrace();
    }
  }

  private static void updateLevel() {
    Level lowest = LEVELS.stream().filter(LOGGER::isEnabledForLevel).findFirst().orElse(Level.WARN);
    QuorateKt.setLogLevel(LEVELS.indexOf(lowest) + 1);
  }
}
