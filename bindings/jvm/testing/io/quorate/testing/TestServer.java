package io.quorate.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.ClientBuilder;
import io.quorate.QuorateClient;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.Proxy;
import java.net.URI;
import java.net.URLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** A real server on free ports, for the tests of every module. */
public final class TestServer implements AutoCloseable {
  /** Generous, because tests may share a slow machine. */
  public static final Duration TIMEOUT = Duration.ofSeconds(60);

  private static final Pattern CLIENT_ADDRESS = Pattern.compile("\"client\":\\s*\\[\\s*\"(.+?)\"");
  private static final AtomicInteger NAMES = new AtomicInteger();
  private static TestServer shared;

  private final Path directory;
  private final Process process;
  private final String address;

  private TestServer(String... flags) throws IOException {
    directory = Files.createTempDirectory("quorate-test");
    Path ready = directory.resolve("ready.json");
    Path log = directory.resolve("server.log");
    ProcessBuilder serve =
        command(
            "serve",
            "--listen-client=127.0.0.1:0",
            "--listen-peer=127.0.0.1:0",
            "--data-dir=" + directory.resolve("data"),
            "--ready-file=" + ready);
    serve.command().addAll(List.of(flags));
    // Without this variable, each start writes 64 MiB of zeros.
    serve.environment().put("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576");
    process = serve.redirectOutput(Redirect.DISCARD).redirectError(log.toFile()).start();
    Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    eventually(() -> Files.exists(ready) || !process.isAlive());
    Matcher client = CLIENT_ADDRESS.matcher(process.isAlive() ? Files.readString(ready) : "");
    if (!client.find()) {
      throw new AssertionError("the server did not start:\n" + Files.readString(log));
    }
    address = client.group(1);
    eventually(this::isSettled);
  }

  /** Whether the first slot table and the highest cluster version have been committed. */
  private boolean isSettled() {
    String metrics;
    try {
      URI uri = URI.create("http://" + address + "/metrics");
      URLConnection connection = uri.toURL().openConnection(Proxy.NO_PROXY);
      connection.setRequestProperty("Connection", "close");
      connection.setReadTimeout((int) TIMEOUT.toMillis());
      try (InputStream body = connection.getInputStream()) {
        metrics = new String(body.readAllBytes(), UTF_8);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    long epoch = numberAfter("\nquorate_registry_table_epoch ", metrics);
    long version = numberAfter("\nquorate_cluster_version ", metrics);
    return epoch > 0 && version >= numberAfter("max_cluster_version=\"", metrics);
  }

  /** Zero if absent: release 6ea089f reports no cluster version. */
  private static long numberAfter(String prefix, String metrics) {
    Matcher found = Pattern.compile(Pattern.quote(prefix) + "(\\d+)").matcher(metrics);
    return found.find() ? Long.parseLong(found.group(1)) : 0;
  }

  /** The server that all tests of this JVM share; they keep apart by {@link #unique} names. */
  public static synchronized TestServer shared() {
    if (shared == null) {
      shared = start();
    }
    return shared;
  }

  /** A server of the test's own, with more flags for {@code quorate serve}. */
  public static TestServer start(String... flags) {
    try {
      return new TestServer(flags);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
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
    return address;
  }

  /** A builder for a client of this server. */
  public ClientBuilder builder() {
    return QuorateClient.builder().endpoints(address).requestTimeout(TIMEOUT);
  }

  /** A new client of this server. */
  public QuorateClient client() {
    return builder().build();
  }

  /** Runs the {@code quorate} command against this server, and returns its standard output. */
  public String cli(String... arguments) {
    ProcessBuilder builder = command(arguments);
    builder.environment().put("QUORATE_ENDPOINTS", address);
    try {
      Path errors = Files.createTempFile(directory, "cli", ".log");
      Process command = builder.redirectError(errors.toFile()).start();
      String output = new String(command.getInputStream().readAllBytes(), UTF_8);
      if (command.onExit().join().exitValue() != 0) {
        throw new AssertionError(
            builder.command() + " failed: " + output + Files.readString(errors));
      }
      return output;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static ProcessBuilder command(String... arguments) {
    List<String> command = new ArrayList<>(List.of(arguments));
    command.add(0, System.getProperty("quorate.server"));
    ProcessBuilder builder = new ProcessBuilder(command);
    builder.environment().keySet().removeIf(name -> name.startsWith("QUORATE_"));
    return builder;
  }

  /** Kills the server and deletes its data. */
  @Override
  public synchronized void close() {
    process.destroyForcibly().onExit().join();
    if (Files.exists(directory)) {
      try (Stream<Path> files = Files.walk(directory)) {
        files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}
