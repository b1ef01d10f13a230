package io.quorate.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * A single-member server on free loopback ports, with an empty temporary data directory. {@link
 * #close} kills it and removes its data. So does the end of the JVM, even by SIGKILL. Thread-safe.
 *
 * <p>It ignores the {@code QUORATE_*} variables, so that a test cannot join a real cluster.
 */
public final class QuorateServer implements AutoCloseable {
  private static final int START_TIMEOUT_SECONDS = 60;
  private static final int MAX_LOG_BYTES = 65536;

  /** The exit code of {@code publish --wait} if a program rejects the version. */
  private static final int REJECTED = 11;

  private static final Pattern ENDPOINT = Pattern.compile("\"client\":\\s*\\[\\s*\"(.+?)\"");
  private static volatile QuorateServer shared;

  /** Stops the server when its input, a pipe from this JVM, ends. */
  private final Process supervisor;

  /** Open until {@link #close}: the directory is removed as soon as the server exits. */
  private final RandomAccessFile log;

  private final String endpoint;
  private String finalLog;

  private QuorateServer(String... flags) throws IOException {
    List<String> more = List.of(flags);
    String binary = binary().toString();
    Path directory = Files.createTempDirectory("quorate-");
    Path script = directory.resolve("supervise.sh");
    try (InputStream source = QuorateServer.class.getResourceAsStream("supervise.sh")) {
      Files.copy(source, script);
    }
    Path ready = directory.resolve("ready.json");
    var builder = new ProcessBuilder("/bin/sh", script.toString(), directory.toString());
    builder.command().addAll(List.of(binary, "serve", "--ready-file=" + ready));
    builder.command().addAll(more);
    Map<String, String> variables = builder.environment();
    variables.keySet().removeIf(name -> name.startsWith("QUORATE_") || name.startsWith("NOTIFY_"));
    // Variables, so that a flag overrides them.
    variables.put("QUORATE_DATA_DIR", directory.resolve("data").toString());
    variables.put("QUORATE_LISTEN_CLIENT", "127.0.0.1:0");
    variables.put("QUORATE_LISTEN_PEER", "127.0.0.1:0");
    // Without this variable, each start writes 64 MiB of zeros.
    variables.put("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576");
    File logFile = Files.createFile(directory.resolve("server.log")).toFile();
    log = new RandomAccessFile(logFile, "r");
    supervisor = builder.redirectErrorStream(true).redirectOutput(logFile).start();
    try {
      endpoint = awaitEndpoint(ready);
    } catch (IOException | RuntimeException failure) {
      close();
      throw failure;
    }
  }

  /**
   * Starts a server, and returns when it is ready.
   *
   * @param flags added to {@code quorate serve}
   * @throws IllegalStateException if there is no {@link #binary}, or the server exits or is not
   *     ready within a minute. The message then ends with its log.
   */
  public static QuorateServer start(String... flags) {
    try {
      return new QuorateServer(flags);
    } catch (IOException failure) {
      throw new UncheckedIOException("cannot start a Quorate server", failure);
    }
  }

  /**
   * The one server that all tests of this JVM share. It outlasts Spring's cached contexts and all
   * shutdown hooks, and {@link #close} leaves it running.
   */
  public static synchronized QuorateServer shared() {
    if (shared == null) {
      shared = start();
    }
    return shared;
  }

  /**
   * The {@code quorate} binary: that of the system property {@code quorate.server}, or else of the
   * variable {@code QUORATE_BINARY}, or else the one on the {@code PATH}.
   *
   * @throws IllegalStateException if there is none
   */
  public static Path binary() {
    String named = System.getProperty("quorate.server", System.getenv("QUORATE_BINARY"));
    boolean isNamed = named != null && !named.isEmpty();
    Stream<Path> candidates =
        isNamed
            ? Stream.of(Path.of(named))
            : Stream.of(System.getenv().getOrDefault("PATH", "").split(File.pathSeparator))
                .map(directory -> Path.of(directory, "quorate"));
    Optional<Path> found =
        candidates.filter(Files::isRegularFile).filter(Files::isExecutable).findFirst();
    if (found.isEmpty()) {
      throw new IllegalStateException(
          (isNamed ? named + " is not an executable file" : "quorate is not on the PATH")
              + "; install Quorate's server, or give its binary's path in the system property"
              + " quorate.server or the variable QUORATE_BINARY");
    }
    return found.get().toAbsolutePath();
  }

  /** The client address, as {@code host:port}. */
  public String endpoint() {
    return endpoint;
  }

  /**
   * Publishes a configuration document, and returns when each program that reads it has accepted or
   * rejected it. For a document that a {@code @SpringBootTest} imports, call this in a
   * {@code @BeforeAll} method.
   *
   * @param name {@code NAME} or {@code NAMESPACE/NAME}
   * @param flags added to {@code quorate config publish}
   * @throws IllegalArgumentException if the server refuses the content
   */
  public void publish(String name, String content, String... flags) {
    var builder = new ProcessBuilder(binary().toString(), "config", "publish", "-", "--wait");
    builder.command().addAll(List.of("--name=" + name, "--endpoints=" + endpoint, "--timeout=60"));
    builder.command().addAll(List.of(flags));
    builder.environment().keySet().removeIf(variable -> variable.startsWith("QUORATE_"));
    try {
      Process command = builder.redirectOutput(Redirect.DISCARD).start();
      try (OutputStream input = command.getOutputStream()) {
        input.write(content.getBytes(UTF_8));
      } catch (IOException unread) {
        // The command's exit code says why it has not read its input.
      }
      String message = new String(command.getErrorStream().readAllBytes(), UTF_8).strip();
      if (!Set.of(0, REJECTED).contains(command.onExit().join().exitValue())) {
        throw new IllegalArgumentException(message);
      }
    } catch (IOException failure) {
      throw new UncheckedIOException("cannot publish " + name, failure);
    }
  }

  /** The last 64 KiB of the server's log. It stays available after {@link #close}. */
  public synchronized String log() {
    if (finalLog != null) {
      return finalLog;
    }
    try {
      long length = log.length();
      byte[] tail = new byte[(int) Math.min(length, MAX_LOG_BYTES)];
      log.seek(length - tail.length);
      log.readFully(tail);
      return new String(tail, UTF_8);
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }

  /** Kills the server and removes its data; does nothing the second time. */
  @Override
  public synchronized void close() {
    if (finalLog != null || this == shared) {
      return;
    }
    try (log) {
      supervisor.getOutputStream().close();
      supervisor.onExit().join();
      finalLog = log();
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }

  private String awaitEndpoint(Path ready) throws IOException {
    long deadline = System.nanoTime() + SECONDS.toNanos(START_TIMEOUT_SECONDS);
    try {
      while (!supervisor.waitFor(5, MILLISECONDS)) {
        Matcher found = ENDPOINT.matcher(Files.exists(ready) ? Files.readString(ready) : "");
        if (found.find()) {
          return found.group(1);
        }
        if (System.nanoTime() - deadline > 0) {
          throw notReady("was not ready within " + START_TIMEOUT_SECONDS + " s");
        }
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      throw notReady("was not ready when the thread was interrupted");
    }
    throw notReady("exited with status " + supervisor.exitValue());
  }

  private IllegalStateException notReady(String problem) {
    return new IllegalStateException("quorate serve " + problem + ":\n" + log());
  }
}
