package io.quorate.grpc;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.grpc.Context;
import io.grpc.Metadata;
import io.quorate.CallContext;
import io.quorate.adapter.Headers;
import java.util.Map;

/** The metadata and the context that both clients and servers use. */
final class Keys {
  /** Carries a server call's context wherever gRPC's own travels, such as into coroutines. */
  static final Context.Key<CallContext> CALL_CONTEXT =
      Context.keyWithDefault("quorate", CallContext.EMPTY);

  private Keys() {}

  static Metadata.Key<String> of(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  static Headers headers(Metadata metadata) {
    // A policy may name binary metadata, which has no text.
    return name -> name.endsWith(Metadata.BINARY_HEADER_SUFFIX) ? null : metadata.getAll(of(name));
  }

  /** Adds the trailers that {@code metadata} does not have. */
  static void add(Metadata metadata, Map<String, String> trailers) {
    trailers.forEach(
        (name, value) -> {
          if (metadata.keys().contains(name)) {
            return;
          }
          if (name.endsWith(Metadata.BINARY_HEADER_SUFFIX)) {
            metadata.put(
                Metadata.Key.of(name, Metadata.BINARY_BYTE_MARSHALLER), value.getBytes(US_ASCII));
          } else {
            metadata.put(of(name), value);
          }
        });
  }

  /** Replaces metadata; an empty value removes the key. */
  static void set(Metadata metadata, Map<String, String> values) {
    values.forEach(
        (name, value) -> {
          Metadata.Key<String> key = of(name);
          metadata.discardAll(key);
          if (!value.isEmpty()) {
            metadata.put(key, value);
          }
        });
  }
}
