//! A document's versions as Nacos's history, where an update or a deletion has the content from before it.

use quorate_proto::v1::{ConfigDocument, ConfigVersion, Signature};

/// A deletion has no version, so its id is this plus the deleted one's number.
const DELETIONS: u64 = 1_000_000_000;

/// One change.
#[derive(Debug)]
pub struct Entry {
    /// Nacos's `nid`.
    pub id: u64,
    /// `I`, `U` or `D`.
    pub operation: &'static str,
    /// The version whose content the entry has.
    pub version: u64,
    /// The author and time of the change.
    pub signature: Signature,
}

impl From<&ConfigVersion> for Entry {
    /// With its own content.
    fn from(one: &ConfigVersion) -> Self {
        Self {
            id: one.number,
            operation: if one.base == 0 { "I" } else { "U" },
            version: one.number,
            signature: one.signature.clone().unwrap_or_default(),
        }
    }
}

/// The newest first, as in `versions`.
#[must_use]
pub fn entries(document: &ConfigDocument, versions: &[ConfigVersion]) -> Vec<Entry> {
    let (mut all, mut deletion) = (Vec::new(), document.deleted.clone());
    let was_current = |number| document.history.contains(&number);
    for one in versions {
        if !was_current(one.number) {
            continue;
        }
        let entry = Entry::from(one);
        all.extend(deletion.take().map(|signature| Entry {
            id: DELETIONS + one.number,
            operation: "D",
            version: one.number,
            signature,
        }));
        if one.base == 0 {
            // Of an earlier deletion, only the time of the return is known.
            deletion = Some(Signature {
                at_ms: entry.signature.at_ms,
                ..Signature::default()
            });
            all.push(entry);
        } else if was_current(one.base) {
            all.push(Entry {
                version: one.base,
                ..entry
            });
        }
    }
    all
}
