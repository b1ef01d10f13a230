package io.quorate.spring.comparison;

import io.quorate.spring.comparison.Sections.Scalar;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** Writes sections as YAML, in a random mix of its spellings. */
final class YamlWriter {
  /** Without quotes, these are the same text for Spring. */
  private static final String PLAIN = "(?!null$|yes$)[a-zA-Z][\\w.-]*|0|[1-9]\\d*";

  private static final String PLAIN_IN_BLOCK =
      "(?!null$|yes$)[a-zA-Z$]([\\w.,&|()!${}@/=-]|:(?=\\w)| (?=\\S))*";

  private final Dice dice;
  private final StringBuilder text = new StringBuilder();

  private YamlWriter(Dice dice) {
    this.dice = dice;
  }

  static String write(List<Map<String, Object>> sections, Dice dice) {
    var writer = new YamlWriter(dice);
    for (int i = 0; i < sections.size(); i++) {
      writer.comments();
      if (i > 0 || dice.percent(20)) {
        writer.text.append(dice.oneOf("---\n", "---\n", "--- # next\n", "---  \n", "---\n---\n"));
        writer.comments();
      }
      writer.block(sections.get(i), "");
      if (!sections.get(i).isEmpty() && dice.percent(5)) {
        writer.text.append("...\n");
      }
    }
    return writer.text.toString();
  }

  private void comments() {
    while (dice.percent(25)) {
      text.append(dice.oneOf("\n", "# note\n", "#---\n", "# ---\n", "#app.name: old\n"));
    }
  }

  private void block(Map<?, ?> map, String indent) {
    var entries = dotted(map);
    for (String key : dice.shuffled(entries.keySet())) {
      text.append(indent).append(key(key)).append(':');
      value(entries.get(key), indent + "  ");
    }
  }

  private void value(Object value, String indent) {
    if (value.equals(Scalar.NULL)) {
      String overrides = "\n" + indent + "# host: old\n";
      text.append(dice.oneOf("\n", overrides, overrides, " ~\n", " null\n", " \"\"\n"));
    } else if (value instanceof Scalar scalar) {
      if (scalar.text().endsWith("\n") && dice.percent(70)) {
        text.append(" |\n").append(scalar.text().indent(indent.length()));
      } else {
        text.append(' ').append(scalar(scalar, true)).append(dice.percent(5) ? " # note\n" : "\n");
      }
    } else if (value instanceof Map<?, ?> map && !map.isEmpty() && dice.percent(85)) {
      text.append('\n');
      block(map, indent);
    } else if (value instanceof List<?> list && !list.isEmpty() && dice.percent(60)) {
      text.append('\n');
      for (Object item : list) {
        text.append(indent).append('-');
        value(item, indent + "  ");
      }
    } else {
      text.append(' ').append(flow(value)).append('\n');
    }
  }

  private String flow(Object value) {
    if (value instanceof Map<?, ?> map) {
      var items = new StringJoiner(", ", "{", "}");
      dotted(map).forEach((key, item) -> items.add(flowKey(key) + ": " + flow(item)));
      return items.toString();
    }
    if (value instanceof List<?> list) {
      var items = new StringJoiner(", ", "[", "]");
      list.forEach(item -> items.add(flow(item)));
      return items.toString();
    }
    return value.equals(Scalar.NULL) ? dice.oneOf("~", "null") : scalar((Scalar) value, false);
  }

  /** Moves some nested values up, to keys such as {@code db.host} and {@code hosts[0]}. */
  private Map<String, Object> dotted(Map<?, ?> map) {
    Map<String, Object> entries = new LinkedHashMap<>();
    map.forEach((key, value) -> spread((String) key, value, entries));
    return entries;
  }

  private void spread(String key, Object value, Map<String, Object> entries) {
    if (value instanceof Map<?, ?> map && !map.isEmpty() && dice.percent(35)) {
      Map<Object, Object> nested = new LinkedHashMap<>();
      map.forEach(
          (name, item) -> {
            if (dice.percent(70)) {
              spread(key + (name.toString().startsWith("[") ? "" : ".") + name, item, entries);
            } else {
              nested.put(name, item);
            }
          });
      if (!nested.isEmpty()) {
        entries.put(key, nested);
      }
    } else if (value instanceof List<?> list && !list.isEmpty() && dice.percent(15)) {
      for (int i = 0; i < list.size(); i++) {
        spread(key + "[" + i + "]", list.get(i), entries);
      }
    } else {
      entries.put(key, value);
    }
  }

  private String key(String key) {
    return key.startsWith("[") || dice.percent(5) ? '"' + key + '"' : key;
  }

  private String flowKey(String key) {
    return key.contains("[") ? '"' + key + '"' : key(key);
  }

  private String scalar(Scalar scalar, boolean inBlock) {
    String value = scalar.text();
    boolean canBePlain = value.matches(PLAIN) || (inBlock && value.matches(PLAIN_IN_BLOCK));
    String written;
    if (canBePlain && dice.percent(80)) {
      written = value;
    } else if (!value.contains("\n") && dice.percent(50)) {
      written = "'" + value.replace("'", "''") + "'";
    } else {
      written = quoted(value);
    }
    return scalar.hasSecret() ? Document.either(written, quoted(scalar.filled())) : written;
  }

  private static String quoted(String value) {
    return '"'
        + value
            .replace("\\", "\\\\")
            .replace("\"", "\\\"")
            .replace("\n", "\\n")
            .replace("\r", "\\r")
            .replace("\u2028", "\\L")
        + '"';
  }
}
