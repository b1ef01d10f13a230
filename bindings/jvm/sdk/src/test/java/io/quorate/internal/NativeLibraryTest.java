package io.quorate.internal;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Loading the library from the class path, which needs a JVM that has not loaded it yet. */
class NativeLibraryTest {
  @Test
  void eachFailureNamesANextStepAndLoadingLeavesNoFile(@TempDir Path directory) throws Exception {
    Path resources = Files.createDirectory(directory.resolve("resources"));
    Process child =
        new ProcessBuilder(
                ProcessHandle.current().info().command().orElseThrow(),
                "-XX:TieredStopAtLevel=1",
                "-cp",
                resources + File.pathSeparator + System.getProperty("java.class.path"),
                NativeLibraryTest.class.getName(),
                directory.toString(),
                System.getProperty("quorate.library"),
                TestServer.shared().address())
            .redirectErrorStream(true)
            .start();
    String output = new String(child.getInputStream().readAllBytes(), UTF_8);
    assertEquals(0, child.waitFor(), output);
  }

  public static void main(String[] arguments) throws Exception {
    Path directory = Path.of(arguments[0]);
    Path unpacked = directory.resolve("unpacked");

    System.setProperty("quorate.library", directory.resolve("missing").toString());
    assertFails("correct or remove -Dquorate.library");
    System.clearProperty("quorate.library");
    assertFails("no native library for " + NativeLibrary.platform());

    Path resource = directory.resolve("resources/io/quorate/native/" + NativeLibrary.platform());
    Path link = Files.createDirectories(resource).resolve(System.mapLibraryName("quorate_jvm"));
    Files.createSymbolicLink(link, Path.of(arguments[1]));
    System.setProperty("quorate.tmpdir", unpacked.toString());
    assertFails("set -Dquorate.tmpdir");

    Files.createDirectory(unpacked);
    NativeLibrary.load();
    Files.delete(link);
    assertArrayEquals(new String[0], unpacked.toFile().list());

    // JNI finds a client that JNA has created, so both use one copy of the library.
    Map<String, String> none = Map.of();
    List<String> endpoints = List.of(arguments[2]);
    RawClient client =
        new RawClient(
            new RawOptions(
                endpoints, List.of(), none, null, null, false, false, false, none, none, Map.of()));
    byte[] call = new CallBytes().service("nobody").toArray();
    NativeException.Failed failed =
        assertThrows(NativeException.Failed.class, () -> Jni.pick(client.number(), call));
    assertEquals("no_endpoints", failed.getFailure().getCode());
    client.close();
  }

  private static void assertFails(String expected) {
    String message = assertThrows(UnsatisfiedLinkError.class, NativeLibrary::load).getMessage();
    assertTrue(message.contains(expected), message);
  }
}
