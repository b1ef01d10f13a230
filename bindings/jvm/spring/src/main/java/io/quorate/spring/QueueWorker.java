package io.quorate.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Calls a method for each item of a {@link io.quorate.WorkQueue}, while the application runs. Its
 * one parameter is a {@code String}, a {@code byte[]} or a {@link io.quorate.Claim}. Returning
 * acknowledges the item, and after an exception it is delivered again. A shutdown waits for the
 * items in progress.
 *
 * <pre>
 * &#64;QueueWorker(value = "uploads", concurrency = "4")
 * void resize(String file) {}
 * </pre>
 *
 * <p>Each attribute may have placeholders. A duration is written as {@code 30s} or {@code 2m}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface QueueWorker {
  /** The queue's name. */
  String value();

  /** The number of items that this replica works on at once; 1 by default. */
  String concurrency() default "";

  /** The number of deliveries after which an item becomes a dead letter. */
  String maxDeliveries() default "";

  /** The time after which the item of a dead replica is delivered again. */
  String ttl() default "";

  /** The time after which the method is interrupted and its item fails; no limit by default. */
  String maxHold() default "";
}
