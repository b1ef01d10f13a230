package io.quorate.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs each time of a {@code @Scheduled} method on one of all replicas, as a {@link
 * io.quorate.Schedule}. If that replica dies, another one starts the method again, so make it safe
 * to repeat. The application's own calls of the method are unchanged.
 *
 * <pre>
 * &#64;RunOnce
 * &#64;Scheduled(cron = "0 30 2 * * MON-FRI", zone = "Europe/London")
 * void report() {}
 * </pre>
 *
 * <p>Each attribute may have placeholders. A duration is written as {@code 30s} or {@code 2m}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface RunOnce {
  /** The job is {@code SERVICE/name}. The default name is {@code Class.method}. */
  String name() default "";

  /** The time after which another replica takes over from a dead one; 60 s by default. */
  String ttl() default "";

  /** The time after which a run is interrupted and passes on; without limit by default. */
  String maxHold() default "";
}
