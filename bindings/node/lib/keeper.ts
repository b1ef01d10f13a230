/** Keeps a client's handles although the program has no variable for them. */
export type Keeper = Set<object>;
