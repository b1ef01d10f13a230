//! The pure part of `quorate sync kubernetes`.
//!
//! - `objects`: the fields of Kubernetes's objects that the sync reads;
//! - `rules`: the service, id, status and labels of an endpoint's instance;
//! - `cluster`: the slices and pods that lists and watches have reported;
//! - `reconciler`: the changes that make the registered instances equal to the cluster's endpoints.

mod cluster;
mod objects;
mod reconciler;
mod rules;

pub use self::objects::{EndpointSlice, Pod, SERVICE_LABEL, Update};
pub use self::reconciler::{Change, POD_TIMEOUT, Reconciler};
pub use self::rules::{CLUSTER_KEY, Rules};
