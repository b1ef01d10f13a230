package io.quorate.grpc;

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
