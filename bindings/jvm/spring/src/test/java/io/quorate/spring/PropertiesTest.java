package io.quorate.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import org.springframework.core.NestedExceptionUtils;

/** Mistakes in the starter's own properties. */
class PropertiesTest {
  static class Empty {}

  @Test
  void warnsOfUnknownPropertiesWithoutTheirValues() {
    var log = new ByteArrayOutputStream();
    PrintStream stderr = System.err;
    System.setErr(new PrintStream(log));
    try {
      Applications.builder(Empty.class, WebApplicationType.NONE, "misspelt")
          .properties("quorate.backup-endpoints[0]=a:1", "quorate.backup-endpoints[1]=b:1")
          .run(
              "--quorate.pasword=hunter2",
              "--quorate.registraton.version=2",
              "--quorate.backup-endpoints=c:1",
              "--quorate.connectTimeout=1s",
              "--quorate.registration.metadata.any.key=1")
          .close();
    } finally {
      System.setErr(stderr);
    }
    assertEquals(
        List.of(
            "ignoring the unknown property quorate.pasword; check its spelling",
            "ignoring the unknown property quorate.registraton.version; check its spelling"),
        log.toString()
            .lines()
            .filter(line -> line.contains("unknown property"))
            .map(line -> line.substring(line.indexOf("ignoring")))
            .toList());
  }

  @Test
  void aBareNumberIsSeconds() {
    assertEquals(Duration.ofSeconds(10), bind("registration.ttl", "10").registration().ttl());
    assertEquals(Duration.ofSeconds(3), bind("request-timeout", "3").requestTimeout());
    assertEquals(Duration.ofSeconds(3), bind("connect-timeout", "3").connectTimeout());
    assertEquals(Duration.ofMillis(500), bind("request-timeout", "500ms").requestTimeout());
  }

  @Test
  void aTtlOutOfRangeNamesItsProperty() {
    for (String ttl : List.of("10ms", "0", "61m")) {
      var failure = assertThrows(BindException.class, () -> bind("registration.ttl", ttl));
      assertEquals(
          "quorate.registration.ttl must be between 1s and 1h",
          NestedExceptionUtils.getMostSpecificCause(failure).getMessage());
    }
  }

  private static QuorateProperties bind(String name, String value) {
    return new Binder(new MapConfigurationPropertySource(Map.of("quorate." + name, value)))
        .bindOrCreate("quorate", QuorateProperties.class);
  }
}
