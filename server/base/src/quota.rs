//! The thresholds of the storage quota, which the server enforces and `quorate doctor` reports.

/// Disk space that must stay free, for the log's next segments and for the store's writes before it frees pages.
pub const DISK_RESERVE: u64 = 256 << 20;

/// The next step for an operator whose store is near its quota, or at it.
pub const QUOTA_ADVICE: &str = "delete unneeded keys and run 'quorate compact', set \
     --auto-compaction-retention, or raise --quota";

/// Whether `used` bytes call for a warning: three quarters of the quota, where 0 is no limit.
pub fn is_near_quota(used: u64, quota: u64) -> bool {
    quota > 0 && used >= quota - quota / 4
}
