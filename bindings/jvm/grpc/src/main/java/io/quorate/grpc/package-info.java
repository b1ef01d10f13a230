/**
 * grpc-java on Quorate: {@link io.quorate.grpc.QuorateChannel} calls a service by its name, and
 * {@link io.quorate.grpc.AdmissionInterceptor} enforces a service's policy on a server.
 */
@NullMarked
package io.quorate.grpc;

import org.jspecify.annotations.NullMarked;
