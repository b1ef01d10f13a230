//! The gRPC services of `quorate.v1` that clients use.

pub(super) mod access;
pub(super) mod admin;
pub(super) mod calls;
pub(super) mod certificates;
pub(super) mod gateways;
pub(super) mod policies;
pub(super) mod registry;
pub(super) mod rollouts;
pub(super) mod standby;
pub(super) mod traffic;
