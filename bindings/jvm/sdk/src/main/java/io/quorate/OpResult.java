package io.quorate;

/** The result of an {@link Op}. */
public sealed interface OpResult permits PutResult, RangeResult, DeleteResult, TxnResult {}
