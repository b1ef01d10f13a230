//! Every kind of document in the catalog, and which copies of a cluster have it.
//!
//! A member proposes no document whose kind is not in [`KINDS`]. The list decides what a saved snapshot has, what
//! `quorate mirror` copies, and what its `--verify` compares.

/// The copies of a cluster that have a kind of document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copies {
    /// A mirror makes a standby's documents equal to its source's, and a restored snapshot has them.
    StandbyAndSnapshot,
    /// A restored snapshot has them. A standby keeps its own.
    Snapshot,
    /// No copy has the documents, because they describe this cluster's members. Their names must start with `cluster/`,
    /// by which older releases know them.
    None,
}

/// A kind of document.
#[derive(Debug)]
pub struct Kind {
    /// The start of its names if it ends with a slash, and otherwise its only name.
    pub prefix: &'static str,
    /// For people, and in the output of `quorate mirror --verify`.
    pub noun: &'static str,
    /// The copies that have it.
    pub copies: Copies,
    /// The cluster version from which a mirror's log entry may have it. Stored entries of earlier ones keep their effect.
    pub since: u32,
}

/// The cluster version. A backup leaves it out, and the restored cluster records its own.
pub const CLUSTER_VERSION: &str = "cluster/version";

/// The directory of the holds that keep the cluster version from rising.
pub const VERSION_HOLDS: &str = "cluster/hold/";

/// The directory of the configuration documents. Every change of one writes its record here.
pub const CONFIGS: &str = "config/";

/// The directory of the descriptions of namespaces.
pub const CONFIG_NAMESPACES: &str = "config-namespace/";

/// The record by which edge nodes and other regions recognize a recovered cluster.
pub const INSTALLATION: &str = "installation";

/// The records that a standby takes over at its promotion.
pub const HANDOVER: &str = "standby/handover";

/// The directory of the tokens that a logout has ended.
pub const LOGOUTS: &str = "cluster/logout/";

/// Empty. A restore or a forced new cluster sets it, and the next command raises the revision and deletes it.
pub const RECOVERED: &str = "recovered";

/// All kinds. No prefix starts with another.
#[rustfmt::skip]
pub const KINDS: &[Kind] = &[
    kind("override/", "override", Copies::StandbyAndSnapshot),
    // Also the registrations of Consul's API.
    kind("instance/", "instance", Copies::StandbyAndSnapshot),
    kind("policy/", "policy", Copies::StandbyAndSnapshot),
    kind("policy-deleted/", "policy_deletion", Copies::StandbyAndSnapshot),
    kind("policy-history/", "policy_history", Copies::StandbyAndSnapshot),
    kind("policy-clock", "policy_clock", Copies::StandbyAndSnapshot),
    kind("rollout/", "rollout", Copies::StandbyAndSnapshot),
    kind(CONFIGS, "config", Copies::StandbyAndSnapshot),
    kind("config-version/", "config_version", Copies::StandbyAndSnapshot),
    kind(CONFIG_NAMESPACES, "config_namespace", Copies::StandbyAndSnapshot).since(6),
    kind("gateway/", "gateway", Copies::StandbyAndSnapshot),
    kind("silence/", "silence", Copies::StandbyAndSnapshot),
    kind("quota/", "quota", Copies::StandbyAndSnapshot),
    kind("consul-session/", "consul_session", Copies::StandbyAndSnapshot),
    kind("consul-delay/", "consul_lock_delay", Copies::StandbyAndSnapshot),
    kind("instance-update/", "instance_update", Copies::StandbyAndSnapshot).since(6),
    kind("nacos-service/", "nacos_service", Copies::StandbyAndSnapshot).since(6),

    // What a cluster has observed and done itself. A promoted standby evaluates the alerts afresh.
    kind("alert/", "alert", Copies::Snapshot),
    kind("alert-history/", "alert_history", Copies::Snapshot),
    kind("audit/", "audit_record", Copies::Snapshot),
    kind("consul-attributes", "consul_attributes", Copies::Snapshot),
    kind("consul-compacted", "consul_compaction", Copies::Snapshot),
    kind("consul-prefix/", "consul_prefix", Copies::Snapshot),
    // Each cluster has its own users and its own CA.
    kind("auth/", "user_or_role", Copies::Snapshot),
    kind("authority/", "certificate_authority", Copies::Snapshot),
    kind("certificate/", "certificate", Copies::Snapshot),
    kind("revoked/", "revocation", Copies::Snapshot),
    // A standby gets these in `standby/handover`, and they take effect at its promotion.
    kind(INSTALLATION, "installation", Copies::Snapshot),
    kind("edge-token/", "edge_token", Copies::Snapshot),
    kind("region", "region", Copies::Snapshot),
    kind("link-import/", "link_import", Copies::Snapshot),
    kind("link-export/", "link_export", Copies::Snapshot),
    kind("standby/state", "standby_state", Copies::Snapshot),
    kind(HANDOVER, "handover", Copies::Snapshot),
    kind(RECOVERED, "recovery_mark", Copies::Snapshot),
    kind("staging", "staging_copy", Copies::Snapshot),
    // The defaults that a cluster of release 0.5.0 or earlier was created with. Only those releases read them.
    kind("never-upgraded", "default_limits", Copies::Snapshot),
    kind("compacts-near-quota", "default_compaction", Copies::Snapshot),
    kind("auto-defrag", "default_defragmentation", Copies::Snapshot),
    kind("current-protocol-rules", "default_protocol_rules", Copies::Snapshot),

    kind("cluster/slots", "slot_table", Copies::None),
    kind(CLUSTER_VERSION, "cluster_version", Copies::None),
    kind(VERSION_HOLDS, "cluster_version_hold", Copies::None),
    kind("cluster/token/", "join_token", Copies::None),
    kind(LOGOUTS, "logout", Copies::None),
    kind("cluster/epoch", "epoch_mark", Copies::None),
    kind("cluster/turn/", "catalog_turn", Copies::None),
    kind("cluster/quiet-versions", "quiet_versions", Copies::None),
    kind("cluster/etcd-downgrade", "etcd_downgrade", Copies::None),
    kind("cluster/mirror-part/", "mirror_part", Copies::None),
];

const fn kind(prefix: &'static str, noun: &'static str, copies: Copies) -> Kind {
    Kind {
        prefix,
        noun,
        copies,
        since: 0,
    }
}

impl Kind {
    const fn since(self, since: u32) -> Self {
        Self { since, ..self }
    }

    /// The kind of the document with this name.
    #[must_use]
    pub fn of(name: &str) -> Option<&'static Self> {
        KINDS.iter().find(|kind| {
            let rest = name.strip_prefix(kind.prefix);
            rest.is_some_and(|rest| rest.is_empty() || kind.prefix.ends_with('/'))
        })
    }

    /// Whether a mirror copies it.
    #[must_use]
    pub fn is_mirrored(&self) -> bool {
        self.copies == Copies::StandbyAndSnapshot
    }
}

pub(crate) fn is_mirrored(name: &str) -> bool {
    Kind::of(name).is_some_and(Kind::is_mirrored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_do_not_overlap_and_only_local_ones_begin_with_cluster() {
        for kind in KINDS {
            let within = KINDS
                .iter()
                .filter(|one| one.prefix.starts_with(kind.prefix));
            assert_eq!(within.count(), 1, "{kind:?}");
            let is_local = kind.prefix.starts_with("cluster/");
            assert_eq!(kind.copies == Copies::None, is_local, "{kind:?}");
        }
    }
}
