package driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.Bytes;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;

/** Reads the fields of a command. Reading a field removes it, so that unread ones are noticed. */
class Arguments {
  /** Converts an encoded value. */
  interface Type<T> extends Function<String, T> {}

  static final Type<Bytes> BYTES = raw -> Bytes.of(decode(raw));
  static final Type<String> TEXT = Arguments::decodeText;
  static final Type<Boolean> FLAG = raw -> raw.equals("true");
  static final Type<Long> LONG = raw -> number(raw, Long::valueOf);
  static final Type<Integer> INT = raw -> number(raw, Integer::valueOf);
  static final Type<Duration> MILLIS = raw -> Duration.ofMillis(LONG.apply(raw));
  static final Type<Path> PATH = raw -> Path.of(decodeText(raw));
  static final Type<List<String>> TEXTS =
      raw -> raw.isEmpty() ? List.of() : List.of(raw.split(",", -1)).stream().map(TEXT).toList();

  final Map<String, String> unread;
  private final String prefix;

  Arguments(Map<String, String> unread, String prefix) {
    this.unread = unread;
    this.prefix = prefix;
  }

  static <E extends Enum<E>> Type<E> constant(Class<E> type) {
    return raw -> Enum.valueOf(type, raw.toUpperCase(Locale.ROOT));
  }

  <T> Optional<T> optional(String key, Type<T> type) {
    return Optional.ofNullable(unread.remove(prefix + key)).map(type);
  }

  <T> T required(String key, Type<T> type) {
    return optional(key, type).orElseThrow(() -> new DriverException("performer:missing_key", key));
  }

  String text(String key) {
    return required(key, TEXT);
  }

  Bytes bytes(String key) {
    return required(key, BYTES);
  }

  /** The fields {@code KEY.NAME}, by the name that the scenario chose. */
  <T> Map<String, T> chosen(String key, Type<T> type) {
    String start = prefix + key + ".";
    var found = new LinkedHashMap<String, T>();
    for (String each : List.copyOf(unread.keySet())) {
      if (each.startsWith(start)) {
        found.put(decodeText(each.substring(start.length())), type.apply(unread.remove(each)));
      }
    }
    return found;
  }

  /** The groups of fields {@code KEY.0.}, {@code KEY.1.} and so on. */
  List<Arguments> numbered(String key) {
    var found = new ArrayList<Arguments>();
    while (true) {
      String start = prefix + key + "." + found.size() + ".";
      if (unread.keySet().stream().noneMatch(each -> each.startsWith(start))) {
        return found;
      }
      found.add(new Arguments(unread, start));
    }
  }

  private static <T> T number(String raw, Function<String, T> parse) {
    try {
      return parse.apply(raw);
    } catch (NumberFormatException error) {
      throw new DriverException(raw.matches("-?\\d+") ? "host:range" : "performer:malformed", raw);
    }
  }

  private static String decodeText(String raw) {
    try {
      return UTF_8.newDecoder().decode(ByteBuffer.wrap(decode(raw))).toString();
    } catch (CharacterCodingException error) {
      throw new DriverException("host:utf8", "text that is not UTF-8");
    }
  }

  private static byte[] decode(String raw) {
    var bytes = new ByteArrayOutputStream();
    for (int at = 0; at < raw.length(); at += raw.charAt(at) == '%' ? 3 : 1) {
      bytes.write(
          raw.charAt(at) == '%' ? HexFormat.fromHexDigits(raw, at + 1, at + 3) : raw.charAt(at));
    }
    return bytes.toByteArray();
  }
}
