//! Recognizes r-nacos, and tells a copy there from a program that has registered at its address.
//!
//! r-nacos has one instance for each address. A registration there keeps the instance's metadata and persistence, and
//! the only listed field that it always replaces is the cluster name. So a copy has a cluster name of its own, and
//! repeats it in its metadata: where the two differ, a program has registered.

use http::Method;
use quorate_types::Instance;
use serde_json::Value;

use super::Nacos;
use crate::bridge::registry::Trouble;

/// The metadata key of the cluster name that a copy was written with.
const WRITTEN_CLUSTER: &str = "quorate.cluster";
/// Spring's load balancer prefers its own cluster, and reads this entry in place of the cluster name.
const SPRING_CLUSTER: &str = "nacos.cluster";
pub(super) const MARKS: [&str; 2] = [WRITTEN_CLUSTER, SPRING_CLUSTER];

impl Nacos {
    pub(super) fn is_r_nacos(&self) -> bool {
        self.is_r_nacos.get() == Some(true)
    }

    pub(super) async fn identify(&self) -> Result<(), Trouble> {
        if self.is_r_nacos.get().is_some() {
            return Ok(());
        }
        let request = self.naming(Method::GET, &["operator", "switches"]);
        match self.get::<Value>(request).await {
            Ok(switches) => self.is_r_nacos.set(Some(switches["name"] == "R-NACOS")),
            // r-nacos has the route, and lets every user read it.
            Err(Trouble::Rejected(..)) => {}
            Err(unavailable) => return Err(unavailable),
        }
        Ok(())
    }

    /// What the choice of `--keep-cluster-names` costs.
    pub(super) fn r_nacos_blind_spot(&self) -> Option<&'static str> {
        self.is_r_nacos().then_some(if self.keeps_cluster_names {
            "programs that register in r-nacos at a copy's address: with --keep-cluster-names, they can be removed with the copy"
        } else {
            "callers that select a cluster: in r-nacos they can miss the copies, unless the bridge has --keep-cluster-names"
        })
    }

    /// `cluster` is the name of the original's.
    pub(super) fn mark_cluster(&self, copy: &mut Instance, cluster: String) {
        let written = if self.keeps_cluster_names {
            cluster
        } else {
            copy.zone = format!("{cluster}-quorate");
            (copy.metadata.entry(SPRING_CLUSTER.into())).or_insert(cluster);
            copy.zone.clone()
        };
        copy.metadata.insert(WRITTEN_CLUSTER.into(), written);
    }

    /// Whether this is a program that has only inherited a copy's metadata.
    pub(super) fn has_inherited(
        &self,
        listed: &Instance,
        cluster: &str,
        is_ephemeral: bool,
    ) -> bool {
        let Some(written) = listed.metadata.get(WRITTEN_CLUSTER) else {
            return false;
        };
        // A copy is ephemeral only between its two writes, which another bridge may see.
        let is_own = listed.origin() == Some(&self.origin);
        self.is_r_nacos() && (written != cluster || (is_ephemeral && is_own))
    }
}
