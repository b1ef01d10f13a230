/**
 * The Quorate SDK. Start with {@link io.quorate.QuorateClient}.
 *
 * <p>Each call that waits has two forms. {@code foo()} blocks; an interrupt cancels it with a
 * {@link io.quorate.CancelledException} and leaves the interrupt flag set. {@code fooAsync()}
 * returns a future, and reports every {@link io.quorate.QuorateException} through it. {@code
 * cancel} and {@code orTimeout} on that future, but not on a stage derived from it, cancel the
 * call. A cancelled call never leaves a lock, lease, registration or claim behind.
 *
 * <p>Handles are thread-safe. Setters of options and requests change the object and return it, and
 * are not thread-safe; a call reads the settings when it starts.
 */
@NullMarked
package io.quorate;

import org.jspecify.annotations.NullMarked;
