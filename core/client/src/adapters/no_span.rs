//! The interface of `span.rs` for builds without the `opentelemetry` feature.

use http::HeaderMap;
use quorate_balance::Outcome;
use quorate_types::ServiceKey;

use super::outgoing::Outgoing;
use crate::discovery::Pick;

pub(super) struct Span;

impl Span {
    pub(super) fn start(
        _: &ServiceKey,
        _: &Outgoing,
        _: &Pick,
        _: usize,
        _: Option<&mut HeaderMap>,
    ) -> Self {
        Self
    }

    pub(super) fn end(self, _: Outcome, _: Option<u16>) {}
}

pub(super) fn baggage() -> String {
    String::new()
}

pub(super) fn inject_active(_: &mut HeaderMap) {}

pub(super) fn with_parent<F: Future>(_: HeaderMap, work: F) -> F {
    work
}
