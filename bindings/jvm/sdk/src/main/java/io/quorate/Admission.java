package io.quorate;

import io.quorate.internal.Jni;
import io.quorate.internal.NativeLibrary;
import io.quorate.internal.QuorateKt;
import java.security.cert.CertificateEncodingException;
import java.security.cert.X509Certificate;
import java.util.Optional;

/** An admitted call. It counts against concurrency limits until it is released. Thread-safe. */
public final class Admission implements AutoCloseable {
  private final long ticket;
  private final boolean audited;

  /** Decodes the result of {@link Jni#tryAdmit}. */
  Admission(long decision) {
    ticket = decision >> 1;
    audited = (decision & 1) == 1;
  }

  /**
   * The service that a client certificate names, for {@link Call#caller}. The certificate must
   * already be verified, as by a TLS handshake.
   */
  public static Optional<String> certificateCaller(X509Certificate certificate) {
    NativeLibrary.load();
    try {
      return Optional.ofNullable(QuorateKt.callerOfCertificate(certificate.getEncoded()));
    } catch (CertificateEncodingException malformed) {
      return Optional.empty();
    }
  }

  /** Whether caller lists in audit mode would have denied the call. */
  public boolean audited() {
    return audited;
  }

  /** Ends the call; does nothing the second time. */
  public void release() {
    Jni.release(ticket);
  }

  /** Same as {@link #release}. */
  @Override
  public void close() {
    release();
  }
}
