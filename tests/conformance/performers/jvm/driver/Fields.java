package driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.Bytes;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/** Writes the fields of a response. */
final class Fields {
  private static final HexFormat HEX = HexFormat.of().withUpperCase();

  private final StringBuilder line = new StringBuilder();

  /** The response for a value that may be absent. */
  static <T> Fields orNone(Optional<T> value, Function<T, Fields> write) {
    return value.map(write).orElseGet(() -> new Fields().set("none", true));
  }

  /** Adds a field, unless the value is an empty {@code Optional}. */
  Fields set(String key, Object value) {
    if (value instanceof Optional<?> optional) {
      return optional.isPresent() ? set(key, optional.get()) : this;
    }
    line.append(' ').append(encode(key)).append('=');
    if (value instanceof List<?> list) {
      line.append(String.join(",", list.stream().map(Fields::encode).toList()));
    } else {
      line.append(encode(value));
    }
    return this;
  }

  /** Adds the fields of each item, as {@code PREFIX.N.KEY}. */
  <T> Fields numbered(String prefix, List<T> items, Function<T, Fields> write) {
    for (int n = 0; n < items.size(); n++) {
      line.append(write.apply(items.get(n)).toString().replace(" ", " " + prefix + "." + n + "."));
    }
    return this;
  }

  @Override
  public String toString() {
    return line.toString();
  }

  private static String encode(Object value) {
    Object plain = value instanceof Duration duration ? duration.toMillis() : value;
    var text = new StringBuilder();
    for (byte b :
        plain instanceof Bytes raw ? raw.toByteArray() : plain.toString().getBytes(UTF_8)) {
      if (b > 0 && (Character.isLetterOrDigit(b) || "._:/@+-".indexOf(b) >= 0)) {
        text.append((char) b);
      } else {
        HEX.toHexDigits(text.append('%'), b);
      }
    }
    return text.toString();
  }
}
