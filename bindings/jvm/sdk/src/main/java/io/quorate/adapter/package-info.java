/**
 * What the adapters of HTTP and RPC libraries share: the attempts of an outgoing request, and the
 * admission of an incoming one. Applications use it through the Spring Boot starter and the gRPC
 * module, or to adapt another library.
 */
@NullMarked
package io.quorate.adapter;

import org.jspecify.annotations.NullMarked;
