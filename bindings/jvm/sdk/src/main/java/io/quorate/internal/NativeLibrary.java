package io.quorate.internal;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;

/** Loads the native library once, for both JNI and the generated code. Not part of the API. */
public final class NativeLibrary {
  private static final String FILE_PROPERTY = "quorate.library";
  private static final String DIRECTORY_PROPERTY = "quorate.tmpdir";
  private static final String JNA_PROPERTY = "uniffi.component.quorate.libraryOverride";

  private static volatile boolean loaded;

  private NativeLibrary() {}

  /**
   * Loads the file named by {@code quorate.library}, or else the jar's library for this platform.
   *
   * @throws UnsatisfiedLinkError with the cause and a next step; the call can be repeated
   */
  public static void load() {
    if (!loaded) {
      // Two class loaders may each have a copy of this class, but they share the property.
      synchronized (JNA_PROPERTY) {
        if (!loaded) {
          String file = System.getProperty(FILE_PROPERTY);
          if (file == null) {
            loadFromJar();
          } else {
            loadFrom(file);
          }
          loaded = true;
        }
      }
    }
  }

  private static void loadFrom(String file) {
    try {
      link(Path.of(file));
    } catch (UnsatisfiedLinkError e) {
      throw failure("cannot load " + file + "; correct or remove -D" + FILE_PROPERTY, e);
    }
  }

  private static void loadFromJar() {
    String name = System.mapLibraryName("quorate_jvm");
    String platform = platform();
    String resource = "/io/quorate/native/" + platform + "/" + name;
    InputStream library = NativeLibrary.class.getResourceAsStream(resource);
    if (library == null) {
      throw new UnsatisfiedLinkError(
          "this Quorate jar has no native library for %s; build one with 'cargo build --release -p quorate-jvm' and set -D%s=FILE"
              .formatted(platform, FILE_PROPERTY));
    }
    String parent = System.getProperty(DIRECTORY_PROPERTY, System.getProperty("java.io.tmpdir"));
    try (library) {
      // Only its owner can write to this directory, so nobody can replace the file.
      Path directory = Files.createTempDirectory(Path.of(parent), "quorate");
      Path file = directory.resolve(name);
      try {
        Files.copy(library, file);
        link(file);
      } finally {
        // A loaded library stays mapped, and even a killed process leaves nothing behind.
        Files.deleteIfExists(file);
        Files.delete(directory);
      }
    } catch (IOException | UnsatisfiedLinkError e) {
      throw failure(
          "cannot load Quorate's native library from %s; set -D%s to a writable directory that is not mounted noexec"
              .formatted(parent, DIRECTORY_PROPERTY),
          e);
    }
  }

  /** JNI and JNA must open the same file: two copies would not share their clients. */
  private static void link(Path file) {
    String path = file.toAbsolutePath().toString();
    System.load(path);
    System.setProperty(JNA_PROPERTY, path);
    QuorateKt.uniffiEnsureInitialized();
  }

  static String platform() {
    String arch = System.getProperty("os.arch");
    arch = arch.equals("amd64") ? "x86_64" : arch;
    String system = System.getProperty("os.name");
    return switch (system) {
      case "Linux" -> (usesMusl() ? "linux-musl-" : "linux-") + arch;
      case "Mac OS X" -> "macos-" + arch;
      default -> system + "-" + arch;
    };
  }

  /** Checks this process, because a system with glibc may have musl installed too. */
  private static boolean usesMusl() {
    try {
      Path maps = Path.of("/proc/self/maps");
      return Files.readString(maps, StandardCharsets.ISO_8859_1).contains("/ld-musl-");
    } catch (IOException e) {
      return false;
    }
  }

  private static UnsatisfiedLinkError failure(String message, Throwable cause) {
    UnsatisfiedLinkError error = new UnsatisfiedLinkError(message + " (" + cause + ")");
    error.initCause(cause);
    return error;
  }
}
