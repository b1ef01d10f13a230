package io.quorate.spring.comparison;

import java.util.Map;

/**
 * One generated file, for Quorate and for Spring. Spring's copy has the secrets' values in place of
 * their placeholders, and the present key in place of {@code spring.profiles}, which Boot rejects.
 *
 * @param text both copies, joined by {@link #either} where they differ
 */
record Document(String text, Map<String, String> secrets) {
  private static final String EITHER = "\1([^\2]*)\2([^\3]*)\3";

  static String either(String forQuorate, String forSpring) {
    return "\1" + forQuorate + "\2" + forSpring + "\3";
  }

  String forQuorate() {
    return text.replaceAll(EITHER, "$1");
  }

  String forSpring() {
    return text.replaceAll(EITHER, "$2");
  }
}
