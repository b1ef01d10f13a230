//! Background loops. Each runs until its future is dropped.

pub(crate) mod alert_delivery;
pub(crate) mod alert_rules;
pub(crate) mod auth_copy;
pub(crate) mod cluster_version;
pub(crate) mod compaction;
pub(crate) mod corruption_check;
pub(crate) mod credentials;
mod leading;
pub(crate) mod lease_expiry;
pub(crate) mod peer_address;
pub(crate) mod persistent_instances;
pub(crate) mod policy_delivery;
pub(crate) mod quota_alarm;
pub(crate) mod registry_expiry;
pub(crate) mod registry_replication;
pub(crate) mod registry_rights;
pub(crate) mod rollouts;
pub(crate) mod slot_placement;
pub(crate) mod traffic;
pub(crate) mod v2_upkeep;
pub(crate) mod voter_warning;
