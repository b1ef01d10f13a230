/**
 * Spring Boot auto-configuration for Quorate: registration, discovery, load balancing, admission,
 * live configuration and health. {@link io.quorate.spring.QuorateProperties} has the settings.
 */
@NullMarked
package io.quorate.spring;

import org.jspecify.annotations.NullMarked;
