//! The tree on a map in memory.
