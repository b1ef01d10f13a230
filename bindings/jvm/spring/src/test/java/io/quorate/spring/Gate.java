package io.quorate.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;

/** A TCP proxy that drops every connection until it is opened. */
final class Gate implements AutoCloseable {
  private final ServerSocket listener = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
  private volatile boolean open;

  Gate(String target) throws IOException {
    URI server = URI.create("tcp://" + target);
    spawn(
        () -> {
          while (true) {
            Socket client = listener.accept();
            if (open) {
              Socket upstream = new Socket(server.getHost(), server.getPort());
              spawn(() -> copy(client, upstream));
              spawn(() -> copy(upstream, client));
            } else {
              client.close();
            }
          }
        });
  }

  String address() {
    return "127.0.0.1:" + listener.getLocalPort();
  }

  void open() {
    open = true;
  }

  @Override
  public void close() throws IOException {
    listener.close();
  }

  private static Object copy(Socket from, Socket to) throws IOException {
    try (to) {
      return from.getInputStream().transferTo(to.getOutputStream());
    }
  }

  /** The task ends with an exception when its socket closes. */
  private static void spawn(Callable<Object> task) {
    new DaemonThreads("gate").newThread(new FutureTask<>(task)).start();
  }
}
