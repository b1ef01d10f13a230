package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.CallBytes;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The description of an outgoing call for a pick, or of an incoming call for an admission. Each
 * setter changes and returns this object. Nothing is taken from the {@link CallContext}.
 */
public final class Call {
  private final Map<String, String> labels = new HashMap<>();
  private final List<String> excluded = new ArrayList<>();
  private @Nullable Map<String, String> headers;
  private boolean verified;
  private @Nullable String method;
  private @Nullable String path;
  private @Nullable String baggage;
  private @Nullable String caller;
  private @Nullable Bytes sticky;
  private @Nullable Long hash;

  /** A call about which nothing is known. */
  public Call() {}

  /** The HTTP method; {@code POST} for gRPC. */
  public Call method(@Nullable String method) {
    this.method = method;
    return this;
  }

  /** The path, with or without a query; {@code /package.Service/Method} for gRPC. */
  public Call path(@Nullable String path) {
    this.path = path;
    return this;
  }

  /** Adds a label for the policy's routes and limits. Labels are not sent anywhere. */
  public Call label(String name, String value) {
    labels.put(requireNonNull(name, "name"), requireNonNull(value, "value"));
    return this;
  }

  /** Adds labels. */
  public Call labels(Map<String, String> labels) {
    labels.forEach(this::label);
    return this;
  }

  /** Adds a request header or gRPC metadata. Join several values with commas. */
  public Call header(String name, String value) {
    headers = headers == null ? new HashMap<>() : headers;
    headers.put(requireNonNull(name, "name"), requireNonNull(value, "value"));
    return this;
  }

  /** For a pick: the W3C {@code baggage} header, whose member {@code lane} chooses a lane. */
  public Call baggage(@Nullable String baggage) {
    this.baggage = baggage;
    return this;
  }

  /** For an admission: the calling service, {@code namespace/name}. */
  public Call caller(@Nullable String caller) {
    this.caller = caller;
    return this;
  }

  /** For an admission: whether a verified client certificate names the caller, not a header. */
  public Call verified(boolean verified) {
    this.verified = verified;
    return this;
  }

  /** For a pick: avoids an instance that this call has already tried. */
  public Call exclude(String id) {
    excluded.add(requireNonNull(id, "id"));
    return this;
  }

  /** For a pick: avoids several instances. */
  public Call exclude(Collection<String> ids) {
    ids.forEach(this::exclude);
    return this;
  }

  /** For a pick: calls with the same key go to the same instance, under every algorithm. */
  public Call hash(String key) {
    return hash(Bytes.of(key));
  }

  /** Like {@link #hash(String)}, for a binary key. */
  public Call hash(Bytes key) {
    sticky = requireNonNull(key, "key");
    hash = null;
    return this;
  }

  /** Like {@link #hash(String)}, for a key that is already hashed to 64 well-distributed bits. */
  public Call hash(long hash) {
    this.hash = hash;
    sticky = null;
    return this;
  }

  /** The form that crosses JNI. The service is null if the receiver is a service's handle. */
  byte[] encode(@Nullable String service) {
    var bytes = new CallBytes().service(service).method(method).path(path);
    bytes.baggage(baggage).caller(caller).verified(verified);
    labels.forEach(bytes::label);
    if (headers != null) {
      headers.forEach(bytes::header);
    }
    excluded.forEach(bytes::exclude);
    if (sticky != null) {
      bytes.sticky(sticky.array);
    }
    if (hash != null) {
      bytes.hash(hash);
    }
    return bytes.toArray();
  }
}
