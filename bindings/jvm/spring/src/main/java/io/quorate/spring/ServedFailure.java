package io.quorate.spring;

import io.quorate.Served;
import org.springframework.web.util.DisconnectedClientHelper;

/** Reports a request that has ended with an exception. */
final class ServedFailure {
  private ServedFailure() {}

  /** A read or a write that fails because the caller has left is no failure of the handler. */
  static void report(Served served, Throwable failure) {
    if (DisconnectedClientHelper.isClientDisconnectedException(failure)) {
      served.end();
    } else {
      served.fail();
    }
  }
}
