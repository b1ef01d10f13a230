//! A server's registration and its drain.
