package io.quorate;

import java.util.List;

/**
 * The result of a transaction.
 *
 * @param succeeded whether all comparisons held
 * @param revision the store's revision afterwards
 * @param results one result for each operation of the branch that ran
 */
public record TxnResult(boolean succeeded, long revision, List<OpResult> results)
    implements OpResult {}
