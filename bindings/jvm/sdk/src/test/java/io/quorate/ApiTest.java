package io.quorate;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** The shape of the public API. */
class ApiTest {
  @Test
  void noSignatureHasAGeneratedType() throws Exception {
    Path classes =
        Path.of(QuorateClient.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    List<String> signatures = new ArrayList<>();
    try (Stream<Path> files = Files.walk(classes)) {
      for (Path file : files.filter(path -> path.toString().endsWith(".class")).toList()) {
        String name = classes.relativize(file).toString().replace(".class", "").replace('/', '.');
        if (!name.startsWith("io.quorate.internal.")) {
          Class<?> type = Class.forName(name, false, getClass().getClassLoader());
          if (Modifier.isPublic(type.getModifiers())) {
            Stream.of(type.getFields()).map(Field::toGenericString).forEach(signatures::add);
            Stream.concat(Stream.of(type.getConstructors()), Stream.of(type.getMethods()))
                .filter(member -> !member.isSynthetic())
                .map(Executable::toGenericString)
                .forEach(signatures::add);
          }
        }
      }
    }
    assertTrue(signatures.stream().anyMatch(each -> each.contains("LocksKt.withLock")));
    assertEquals(
        List.of(), signatures.stream().filter(each -> each.contains("quorate.internal")).toList());
  }
}
