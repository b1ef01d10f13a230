package io.quorate.spring;

import java.time.DayOfWeek;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Locale;
import java.util.StringJoiner;
import org.springframework.scheduling.support.CronExpression;

/** Translates Spring's cron expressions and zones, where they differ from those of a schedule. */
final class SpringCron {
  private static final LocalDateTime A_MONDAY = LocalDate.of(2024, 1, 1).atStartOfDay();

  private SpringCron() {}

  /** The schedule with the same times as an expression that Spring accepts. */
  static String translate(String expression) {
    String[] fields = expression.trim().toUpperCase(Locale.ROOT).split("\\s+");
    if (fields.length != 6 || fields[5].matches("[*?]")) {
      return String.join(" ", fields);
    }
    // A schedule takes weekday numbers beside a `?` for Quartz's, but Spring's are cron's.
    fields[3] = fields[3].replace('?', '*');
    // In Spring, a day must match both of its fields, which the `+` demands.
    fields[5] = "+" + (fields[5].matches(".*[L#].*") ? fields[5] : weekdays(fields[5]));
    return String.join(" ", fields);
  }

  /** The IANA name of a zone. Java's GMT+08:00 is Etc/GMT-8 there, with the opposite sign. */
  static String zoneName(ZoneId zone) {
    if (!ZoneId.getAvailableZoneIds().contains(zone.getId())
        && zone.normalized() instanceof ZoneOffset offset
        && offset.getTotalSeconds() % 3600 == 0) {
      return String.format(Locale.ROOT, "Etc/GMT%+d", -offset.getTotalSeconds() / 3600);
    }
    return zone.getId();
  }

  /** Lists the days, because Spring counts steps from Monday and cron from Sunday. */
  private static String weekdays(String field) {
    CronExpression days = CronExpression.parse("0 0 0 * * " + field);
    StringJoiner listed = new StringJoiner(",");
    for (DayOfWeek day : DayOfWeek.values()) {
      LocalDateTime midnight = A_MONDAY.plusDays(day.ordinal());
      if (midnight.equals(days.next(midnight.minusSeconds(1)))) {
        listed.add(day.name().substring(0, 3));
      }
    }
    return listed.toString();
  }
}
