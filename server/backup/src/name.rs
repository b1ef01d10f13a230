//! The name of a backup: `quorate-CLUSTER-NUMBER-TIME-INDEX.db`.

use std::fmt;

use chrono::{DateTime, NaiveDateTime};

const TIME: &str = "%Y%m%dT%H%M%SZ";

/// A cluster's backups are ordered by their numbers, so a wrong clock cannot make a new one the first to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) cluster_id: u64,
    pub(crate) number: u64,
    pub(crate) unix_seconds: i64,
    /// The log index that the member had applied. It falls only if the cluster has lost its data, or was restored.
    pub(crate) index: u64,
}

impl Name {
    /// How the names of a cluster's backups start.
    pub(crate) fn prefix(cluster_id: u64) -> String {
        format!("quorate-{cluster_id:x}-")
    }

    /// `None` for any file but a backup of this cluster.
    pub(crate) fn parse(cluster_id: u64, text: &str) -> Option<Self> {
        let rest = text.strip_prefix(&Self::prefix(cluster_id))?;
        let (number, rest) = rest.strip_suffix(".db")?.split_once('-')?;
        let (time, index) = rest.split_once('-')?;
        let time = NaiveDateTime::parse_from_str(time, TIME).ok()?;
        let name = Self {
            cluster_id,
            number: number.parse().ok()?,
            unix_seconds: time.and_utc().timestamp(),
            index: index.parse().ok()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = DateTime::from_timestamp(self.unix_seconds, 0).unwrap_or_default();
        write!(
            f,
            "{}{:08}-{}-{}.db",
            Self::prefix(self.cluster_id),
            self.number,
            time.format(TIME),
            self.index
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_clusters_own_names_are_read() {
        let own = "quorate-ab-00000007-20261229T063000Z-512.db";
        assert_eq!(Name::parse(0xab, own).map(|name| name.number), Some(7));
        assert_eq!(Name::parse(0xac, own), None);
        for other in [
            format!("{own}.keep"),
            own.replace("00000007", "7"),
            own.replace("1229", "1329"),
        ] {
            assert_eq!(Name::parse(0xab, &other), None, "{other}");
        }
    }
}
