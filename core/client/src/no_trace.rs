//! The interface of `adapters/trace.rs` for builds without an adapter, which have no context.

pub(crate) fn current() -> String {
    String::new()
}

pub(crate) fn continuing<F: Future>(_: Option<String>, work: F) -> F {
    work
}
