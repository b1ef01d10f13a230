package io.quorate.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.ClientBuilder;
import io.quorate.QuorateClient;
import io.quorate.junit.QuorateServer;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.Proxy;
import java.net.URI;
import java.net.URLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A throwaway server that has settled, with the commands that every module's tests need. */
public final class TestServer implements AutoCloseable {
  /** Generous, because tests may share a slow machine. */
  public static final Duration TIMEOUT = Duration.ofSeconds(60);

  private static final AtomicInteger NAMES = new AtomicInteger();
  private static TestServer shared;

  private final QuorateServer server;

  private TestServer(String... flags) {
    server = QuorateServer.start(flags);
    eventually(this::isSettled);
  }

  /** Whether the first slot table and the highest cluster version have been committed. */
  private boolean isSettled() {
    String metrics = get("/metrics");
    long epoch = numberAfter("\nquorate_registry_table_epoch ", metrics);
    long version = numberAfter("\nquorate_cluster_version ", metrics);
    return epoch > 0 && version >= numberAfter("max_cluster_version=\"", metrics);
  }

  /** The body of a successful GET from the server's HTTP API. */
  public String get(String path) {
    try {
      URI uri = URI.create("http://" + address() + path);
      URLConnection connection = uri.toURL().openConnection(Proxy.NO_PROXY);
      connection.setRequestProperty("Connection", "close");
      connection.setReadTimeout((int) TIMEOUT.toMillis());
      try (InputStream body = connection.getInputStream()) {
        return new String(body.readAllBytes(), UTF_8);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Zero if absent. */
  private static long numberAfter(String prefix, String metrics) {
    Matcher found = Pattern.compile(Pattern.quote(prefix) + "(\\d+)").matcher(metrics);
    return found.find() ? Long.parseLong(found.group(1)) : 0;
  }

  /** The server that all tests of this JVM share; they keep apart by {@link #unique} names. */
  public static synchronized TestServer shared() {
    if (shared == null) {
      shared = start("--traffic-interval=200ms");
    }
    return shared;
  }

  /** A server of the test's own, with more flags for {@code quorate serve}. */
  public static TestServer start(String... flags) {
    return new TestServer(flags);
  }

  /** A name that no other test uses. */
  public static String unique(String prefix) {
    return prefix + "-" + NAMES.incrementAndGet();
  }

  /** Polls a condition that has no event to wait for. */
  public static void eventually(BooleanSupplier condition) {
    long deadline = System.nanoTime() + TIMEOUT.toNanos();
    for (long pause = 2; !condition.getAsBoolean(); pause = Math.min(2 * pause, 50)) {
      if (System.nanoTime() - deadline > 0) {
        throw new AssertionError("the condition did not hold within " + TIMEOUT);
      }
      LockSupport.parkNanos(pause * 1_000_000);
    }
  }

  /** The server's {@code host:port}. */
  public String address() {
    return server.endpoint();
  }

  /** A builder for a client of this server. */
  public ClientBuilder builder() {
    return QuorateClient.builder().endpoints(address()).requestTimeout(TIMEOUT);
  }

  /** A new client of this server. */
  public QuorateClient client() {
    return builder().build();
  }

  /** Runs the {@code quorate} command against this server, and returns its standard output. */
  public String cli(String... arguments) {
    var builder = new ProcessBuilder(QuorateServer.binary().toString());
    builder.command().addAll(List.of(arguments));
    builder.environment().keySet().removeIf(name -> name.startsWith("QUORATE_"));
    builder.environment().put("QUORATE_ENDPOINTS", address());
    try {
      Path errors = Files.createTempFile("quorate-cli", ".log");
      try {
        Process command = builder.redirectError(errors.toFile()).start();
        String output = new String(command.getInputStream().readAllBytes(), UTF_8);
        if (command.onExit().join().exitValue() != 0) {
          throw new AssertionError(
              builder.command() + " failed: " + output + Files.readString(errors));
        }
        return output;
      } finally {
        Files.delete(errors);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Kills the server and deletes its data. */
  @Override
  public void close() {
    server.close();
  }
}
