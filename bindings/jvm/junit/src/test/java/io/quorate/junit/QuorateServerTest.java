package io.quorate.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ConnectException;
import java.net.Socket;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

@ExtendWith(QuorateExtension.class)
class QuorateServerTest {
  @Test
  void theSharedServerIsInjectedAndSurvivesAClose(QuorateServer server) throws IOException {
    assertEquals(server.endpoint(), System.getProperty("quorate.endpoints"));
    server.close();
    connect(server);
  }

  @Test
  void closingEndsAServerOfTheTestsOwn() throws IOException {
    QuorateServer server = QuorateServer.start();
    connect(server);
    server.close();
    server.close();
    assertThrows(ConnectException.class, () -> connect(server));
    assertTrue(server.log().contains(server.endpoint()), server.log());
  }

  @Test
  void aFailedStartShowsItsCause() {
    var failure = assertThrows(IllegalStateException.class, () -> QuorateServer.start("--colour"));
    assertTrue(failure.getMessage().matches("(?s).*status 2.*--colour.*"), failure.getMessage());

    String binary = System.setProperty("quorate.server", "/absent/quorate");
    try {
      failure = assertThrows(IllegalStateException.class, QuorateServer::start);
      assertTrue(failure.getMessage().startsWith("/absent/quorate is not"), failure.getMessage());
    } finally {
      System.setProperty("quorate.server", binary);
    }
  }

  @Test
  void aKilledJvmLeavesNothingBehind(@TempDir Path temporary) throws Exception {
    var builder =
        new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin/java").toString(),
            "-Djava.io.tmpdir=" + temporary,
            "-cp",
            System.getProperty("java.class.path"),
            Program.class.getName());
    builder.environment().remove("QUORATE_BINARY");
    builder
        .environment()
        .merge("PATH", QuorateServer.binary().getParent() + ":", (old, own) -> own + old);
    Process program = builder.redirectErrorStream(true).start();
    try {
      assertEquals("ready", program.inputReader().readLine());
      assertEquals(1, temporary.toFile().list().length);
    } finally {
      program.toHandle().destroyForcibly();
    }
    // The supervisor removes the directory after the server has ended.
    while (temporary.toFile().list().length > 0) {
      Thread.sleep(10);
    }
  }

  /** Starts the server on the PATH, and waits to be killed. */
  static final class Program {
    public static void main(String[] arguments) throws IOException {
      QuorateServer.shared();
      System.out.println("ready");
      System.in.read();
    }
  }

  private static void connect(QuorateServer server) throws IOException {
    String[] address = server.endpoint().split(":");
    new Socket(address[0], Integer.parseInt(address[1])).close();
  }
}
