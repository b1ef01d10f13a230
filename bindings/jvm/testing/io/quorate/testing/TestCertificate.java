package io.quorate.testing;

import java.io.File;
import java.io.IOException;
import java.nio.file.Path;

/** A self-signed certificate that serves as CA, server and client on the loopback address. */
public record TestCertificate(File certificate, File key) {
  /** Writes the PEM files of a certificate that names this service. */
  public static TestCertificate create(Path directory, String service) throws IOException {
    String command =
        "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test"
            + " -keyout key -out certificate"
            + " -addext subjectAltName=IP:127.0.0.1,URI:spiffe://quorate/ns/default/service/";
    Process openssl =
        new ProcessBuilder((command + service).split(" ")).directory(directory.toFile()).start();
    String errors = new String(openssl.getErrorStream().readAllBytes());
    if (openssl.onExit().join().exitValue() != 0) {
      throw new AssertionError(errors);
    }
    return new TestCertificate(
        directory.resolve("certificate").toFile(), directory.resolve("key").toFile());
  }
}
