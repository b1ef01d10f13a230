package io.quorate.internal;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/**
 * Encodes the description of a call for {@link Jni}, in the format that {@code call.rs} reads. A
 * null argument is skipped. Not part of the API.
 */
public final class CallBytes {
  private ByteBuffer buffer = ByteBuffer.allocate(128);

  /** The service, if the target is a client. */
  public CallBytes service(@Nullable String service) {
    return text(0, service);
  }

  /** The HTTP or gRPC method. */
  public CallBytes method(@Nullable String method) {
    return text(1, method);
  }

  /** The request's path. */
  public CallBytes path(@Nullable String path) {
    return text(2, path);
  }

  /** The text of the {@code baggage} header. */
  public CallBytes baggage(@Nullable String baggage) {
    return text(3, baggage);
  }

  /** The calling service, for admission. */
  public CallBytes caller(@Nullable String caller) {
    return text(4, caller);
  }

  /** Adds a label. */
  public CallBytes label(String name, @Nullable String value) {
    return text(5, name).text(6, value);
  }

  /** Adds a request header. */
  public CallBytes header(String name, @Nullable String value) {
    return text(5, name).text(10, value);
  }

  /** Whether a certificate names the caller. */
  public CallBytes verified(boolean verified) {
    return verified ? text(11, "") : this;
  }

  /** Adds the id of an instance to avoid. */
  public CallBytes exclude(@Nullable String id) {
    return text(7, id);
  }

  /** A key to hash. */
  public CallBytes sticky(byte @Nullable [] key) {
    return key == null ? this : field(8, key);
  }

  /** A hash that the caller has computed. */
  public CallBytes hash(long hash) {
    return field(9, ByteBuffer.allocate(Long.BYTES).putLong(hash).array());
  }

  /** The encoded fields. */
  public byte[] toArray() {
    return Arrays.copyOf(buffer.array(), buffer.position());
  }

  private CallBytes text(int tag, @Nullable String text) {
    return text == null ? this : field(tag, text.getBytes(StandardCharsets.UTF_8));
  }

  private CallBytes field(int tag, byte[] bytes) {
    int size = 1 + Integer.BYTES + bytes.length;
    if (buffer.remaining() < size) {
      buffer = ByteBuffer.allocate(2 * buffer.capacity() + size).put(buffer.flip());
    }
    buffer.put((byte) tag).putInt(bytes.length).put(bytes);
    return this;
  }
}
