//! The trailer by which a provider tells gRPC's xDS clients that an error is a rejection.
//!
//! Their load reports have no statuses and no trailers, but count the calls that end with each named ORCA metric
//! (gRFC A64).

/// The trailer with a serialized `OrcaLoadReport`.
pub const TRAILER: &str = "endpoint-load-metrics-bin";
/// The metric of a rejection with [`REFUSED_HEADER`](crate::REFUSED_HEADER).
pub const REFUSED: &str = "quorate.refused";
/// The metric of any other rejection by a limit.
pub const OVERLOADED: &str = "quorate.overloaded";

/// The bytes of [`TRAILER`], before base64. They are all ASCII, so that bindings can pass them as text.
#[must_use]
pub fn report(is_refusal: bool) -> String {
    let name = if is_refusal { REFUSED } else { OVERLOADED };
    let length = |bytes: usize| char::from(bytes as u8);
    // One entry of the map `named_metrics` (field 8), with its key (field 1) and the default value.
    format!(
        "\x42{}\x0a{}{name}",
        length(name.len() + 2),
        length(name.len())
    )
}
