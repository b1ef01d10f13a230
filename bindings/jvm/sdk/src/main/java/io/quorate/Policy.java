package io.quorate;

/**
 * The traffic policy of a service that is in force in a client.
 *
 * @param revision rises with every change
 * @param json the document, merged with the namespace's defaults
 */
public record Policy(long revision, String json) {}
