package io.quorate.spring;

import java.net.SocketTimeoutException;

/** A request has exceeded the {@code timeout} or {@code try_timeout} of its service's policy. */
public final class PolicyTimeoutException extends SocketTimeoutException {
  PolicyTimeoutException() {
    super("the request exceeded the time limit of its service's policy");
  }
}
