package io.quorate.spring;

import java.io.File;
import java.nio.file.Path;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Passes on the properties that are set. Boot 3's {@code PropertyMapper} also passes on null. */
final class IfSet {
  private IfSet() {}

  static <T> void value(@Nullable T value, Consumer<T> setter) {
    if (value != null) {
      setter.accept(value);
    }
  }

  static void path(@Nullable File file, Consumer<Path> setter) {
    value(file, set -> setter.accept(set.toPath()));
  }
}
