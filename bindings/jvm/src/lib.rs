//! The native half of the SDK for Java and Kotlin. Its exports become the package `io.quorate.internal`.
//!
//! UniFFI carries everything except the calls that a program makes for each request, which go through [`jni`].
//! A method that waits returns the number of an [`operation`]. Durations are nanoseconds, enums are their stable
//! names, and integers are signed, because Java cannot call Kotlin functions that take unsigned ones.
//!
//! The JVM never runs in a forked child, so methods that cannot fail otherwise ignore the bridge's `Forked`.

mod arguments;
mod attempts;
mod call;
mod client;
mod config;
mod discovery;
mod error;
mod guard;
mod jni;
mod kv;
mod limits;
mod logs;
mod operation;
mod partitions;
mod pending;
mod pick;
mod provider;
mod queue;
mod recipes;
mod registration;
mod runner;
mod schedule;
mod serving;
mod stream;
mod target;
mod value;

uniffi::setup_scaffolding!("quorate");

static RUNTIMES: quorate_bridge::Runtimes = quorate_bridge::Runtimes::new();
