//! The pure part of `quorate sync kubernetes`.
//!
//! - `objects`: the fields of Kubernetes's objects that the sync reads;
//! - `rules`: the service, id, status and labels of an endpoint's instance;
//! - `reconciler`: the changes that make the registered instances equal to the cluster's endpoints.

mod objects;
mod reconciler;
mod rules;

pub use self::objects::{EndpointSlice, Pod, SERVICE_LABEL, Update};
pub use self::reconciler::{Change, POD_TIMEOUT, Reconciler};
pub use self::rules::{CLUSTER_KEY, Rules};
