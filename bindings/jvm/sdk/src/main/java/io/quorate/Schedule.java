package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.RawSchedule;
import java.time.Duration;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * A job whose scheduled times each run on one of all replicas. Each setter changes and returns this
 * object.
 */
public final class Schedule {
  /** The work for one time; see {@link Schedule#run}. */
  @FunctionalInterface
  public interface Job {
    /** Does the work; {@code run} offers fenced writes. */
    void run(ScheduledRun run) throws Exception;
  }

  private final CompletableFuture<Void> stopped = new CompletableFuture<>();
  private final RawClient client;
  private final String name;
  private final String when;
  private @Nullable String zone;
  private @Nullable Duration grace;
  private boolean overlap;
  private @Nullable Duration ttl;
  private @Nullable HoldLimits limits;

  Schedule(RawClient client, String name, String when) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
    this.when = Objects.requireNonNull(when, "when");
  }

  /** The job's name. */
  public String name() {
    return name;
  }

  /** The IANA name of the time zone, such as {@code Europe/London}; UTC by default. */
  public Schedule zone(String zone) {
    this.zone = Objects.requireNonNull(zone, "zone");
    return this;
  }

  /** Like {@link #zone(String)}. A fixed offset other than UTC has no such name. */
  public Schedule zone(ZoneId zone) {
    boolean isUtc = Objects.requireNonNull(zone, "zone").normalized().equals(ZoneOffset.UTC);
    return zone(isUtc ? "UTC" : zone.getId());
  }

  /**
   * The latest of the missed times still runs if it is no older than this; 5 minutes by default.
   * Zero skips them all.
   */
  public Schedule grace(Duration grace) {
    this.grace = Objects.requireNonNull(grace, "grace");
    return this;
  }

  /** Lets up to 8 runs go on at once. By default, a time that comes during a run is missed. */
  public Schedule overlap(boolean overlap) {
    this.overlap = overlap;
    return this;
  }

  /** The time after which another replica takes over from a dead one; 60 seconds by default. */
  public Schedule ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** Ends a run if this program hangs; no limits by default. */
  public Schedule limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /**
   * Checks the name, the times, the zone and the TTL as {@link #run} does, without a server.
   *
   * @throws InvalidArgumentException if one of them is invalid
   */
  public Schedule validate() {
    return Native.call(
        () -> {
          client.checkSchedule(raw());
          return this;
        });
  }

  /**
   * Calls {@code job} for each time that falls to this replica, through any outage, until {@link
   * #stop()}. An exception is logged and recorded, and that time is not repeated. A run that is
   * lost, or fails in an outage, starts again. Each job has a thread of its own, which is
   * interrupted if its run is lost.
   *
   * @throws CancelledException after an interrupt, once the runs in hand are finished
   * @throws ClosedException once the client is closed
   */
  public void run(Job job) {
    loop().run(Objects.requireNonNull(job, "job")::run);
  }

  /**
   * The asynchronous form of {@link #run}: a job ends when its stage completes. Cancelling the
   * future stops the loop, but no job that has started.
   */
  public CompletableFuture<Void> runAsync(
      Function<ScheduledRun, ? extends CompletionStage<?>> job) {
    return loop().future(job);
  }

  /**
   * Makes every {@code run} of this object return once its runs are finished, also a later one.
   * This never waits.
   */
  public void stop() {
    stopped.complete(null);
  }

  JobLoop<ScheduledRun> loop() {
    return new JobLoop<>(
        HoldLimits.limit(limits, client, limited -> limited.runSchedule(raw())),
        granted -> new ScheduledRun(client, granted),
        stopped);
  }

  private RawSchedule raw() {
    return new RawSchedule(
        name, when, zone, Native.nanosOrNull(grace), overlap, Native.nanosOrNull(ttl));
  }
}
