//! The end-to-end tests. They are one binary, because each binary costs a link and its own copy of the same generics.

mod cancellation;
mod cluster;
mod command_line;
mod conformance;
mod damaged_store;
mod differential;
mod discovery;
mod hasleader;
mod kill9;
mod queues;
mod security;
