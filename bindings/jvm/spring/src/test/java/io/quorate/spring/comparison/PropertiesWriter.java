package io.quorate.spring.comparison;

import io.quorate.spring.comparison.Sections.Scalar;
import java.util.List;
import java.util.Map;

/**
 * Writes sections as properties, in a random mix of their spellings. For Spring, a comment next to
 * a separator may cancel it, and the two sections are then one.
 */
final class PropertiesWriter {
  private final Dice dice;
  private final StringBuilder text = new StringBuilder();

  private PropertiesWriter(Dice dice) {
    this.dice = dice;
  }

  static String write(List<Map<String, Object>> sections, Dice dice) {
    var writer = new PropertiesWriter(dice);
    for (int i = 0; i < sections.size(); i++) {
      writer.comments();
      if (i > 0 || dice.percent(10)) {
        writer.separator();
        writer.comments();
      }
      for (String key : dice.shuffled(sections.get(i).keySet())) {
        writer.lines(key, sections.get(i).get(key));
      }
    }
    if (dice.percent(10)) {
      writer.separator();
    }
    return writer.text.toString();
  }

  private void separator() {
    text.append(
            dice.percent(90)
                ? dice.oneOf("#---", "#---", "!---", "#--- \t", "#---\n#---", "#---\n!---")
                : dice.oneOf(" #---", "#----", "#--", "# ---", "#--- x", "other=a\\\n#---"))
        .append('\n');
  }

  private void comments() {
    while (dice.percent(25)) {
      text.append(dice.oneOf("", "", "  ", "# note", "! note", "#", "  # note", "#app.name=old\\"));
      text.append('\n');
    }
  }

  private void lines(String key, Object value) {
    if (value instanceof Map<?, ?> map) {
      map.forEach(
          (name, item) -> lines(key + (name.toString().startsWith("[") ? "" : ".") + name, item));
    } else if (value instanceof List<?> list && !list.isEmpty()) {
      for (int i = 0; i < list.size(); i++) {
        lines(key + "[" + i + "]", list.get(i));
      }
    } else {
      line(key, value instanceof Scalar scalar ? scalar : Scalar.NULL);
    }
  }

  private void line(String key, Scalar scalar) {
    if (dice.percent(3)) {
      text.append(dice.oneOf("#", "!")).append(key).append("=old\n");
    }
    text.append(dice.percent(3) ? "  " : "").append(key.replace(" ", "\\ "));
    text.append(dice.oneOf("=", "=", "=", " = ", ": ", " ", "=\\\n    "));
    String written = escaped(scalar.text());
    text.append(scalar.hasSecret() ? Document.either(written, escaped(scalar.filled())) : written);
    text.append('\n');
  }

  private static String escaped(String value) {
    var escaped = new StringBuilder();
    for (char letter : value.toCharArray()) {
      if (letter == '\\' || (letter == ' ' && escaped.isEmpty())) {
        escaped.append('\\').append(letter);
      } else if (letter == '\n') {
        escaped.append("\\n");
      } else if (letter < ' ' || letter > '~') {
        escaped.append("\\u%04x".formatted((int) letter));
      } else {
        escaped.append(letter);
      }
    }
    return escaped.toString();
  }
}
