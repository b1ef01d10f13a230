// What counts as failing.

/** The error ratio from which a service or an edge is failing. The server uses the same. */
export const FAILING_RATIO = 0.05;
