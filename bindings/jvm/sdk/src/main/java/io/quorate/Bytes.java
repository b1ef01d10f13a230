package io.quorate;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.Arrays;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** An immutable byte string: a key or a value. It is ordered as the server orders keys. */
public final class Bytes implements Comparable<Bytes> {
  /** The byte string of length 0. */
  public static final Bytes EMPTY = new Bytes(new byte[0]);

  /** Never changed, and never handed to users. */
  final byte[] array;

  Bytes(byte[] array) {
    this.array = array;
  }

  /** A copy of {@code bytes}. */
  public static Bytes of(byte[] bytes) {
    return new Bytes(bytes.clone());
  }

  /**
   * The UTF-8 encoding of {@code text}.
   *
   * @throws InvalidArgumentException if it has an unpaired surrogate
   */
  public static Bytes of(String text) {
    return of(text, "text");
  }

  static Bytes of(String text, String argument) {
    Objects.requireNonNull(text, argument);
    // String.getBytes would replace the surrogate with '?', and so map two keys to one.
    ByteBuffer encoded = Native.call(() -> UTF_8.newEncoder().encode(CharBuffer.wrap(text)));
    return new Bytes(Arrays.copyOf(encoded.array(), encoded.limit()));
  }

  /** An argument's bytes, not copied. */
  static byte[] array(Bytes bytes, String argument) {
    return Objects.requireNonNull(bytes, argument).array;
  }

  /** A copy of the bytes. */
  public byte[] toByteArray() {
    return array.clone();
  }

  /** The number of bytes. */
  public int size() {
    return array.length;
  }

  /** Whether there are no bytes. */
  public boolean isEmpty() {
    return array.length == 0;
  }

  /** The bytes decoded as UTF-8, with U+FFFD in place of invalid sequences. */
  @Override
  public String toString() {
    return new String(array, UTF_8);
  }

  @Override
  public int compareTo(Bytes other) {
    return Arrays.compareUnsigned(array, other.array);
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof Bytes bytes && Arrays.equals(array, bytes.array);
  }

  @Override
  public int hashCode() {
    return Arrays.hashCode(array);
  }
}
