package io.quorate;

import java.util.Optional;

/**
 * Why the newest values of a configuration are not in force.
 *
 * @param revision the revision of the rejected values
 * @param key the key whose value is not JSON, if that is the reason
 * @param message the reason, such as the validator's exception
 */
public record ConfigRejection(long revision, Optional<String> key, String message) {}
