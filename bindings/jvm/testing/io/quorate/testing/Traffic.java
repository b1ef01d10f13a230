package io.quorate.testing;

import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads the traffic statistics of the shared server. */
public final class Traffic {
  private static final Pattern SUCCESS_RATIO = Pattern.compile("\"success_ratio\":\\s*([\\d.]+)");

  private Traffic() {}

  /** Waits until this share of a service's calls has succeeded. */
  public static void awaitSuccessRatio(String service, double expected) {
    String path = "/v1/traffic/" + service + "?window=10m";
    try {
      TestServer.eventually(
          () -> {
            Matcher found = SUCCESS_RATIO.matcher(TestServer.shared().get(path));
            return found.find() && Math.abs(Double.parseDouble(found.group(1)) - expected) < 1e-6;
          });
    } catch (AssertionError timeout) {
      throw new AssertionError(TestServer.shared().get(path), timeout);
    }
  }
}
