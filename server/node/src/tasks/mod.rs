//! Background loops. Each runs until its future is dropped.

pub mod alert_delivery;
pub mod alert_rules;
pub mod auth_copy;
pub mod cluster_version;
pub mod compaction;
pub mod config_releases;
pub mod corruption_check;
pub mod credentials;
pub mod disk_watch;
mod leading;
pub mod lease_expiry;
pub mod links;
pub mod lock_delays;
mod orphaned_instances;
pub mod peer_address;
pub mod persistent_instances;
pub mod policy_delivery;
pub mod quota_alarm;
pub mod registry_expiry;
pub mod registry_replication;
pub mod registry_rights;
pub mod rollouts;
pub mod silence_expiry;
pub mod slot_placement;
pub mod traffic;
pub mod v2_upkeep;
pub mod voter_warning;
