//! The report that a bridge's leader publishes, which shows whether the old registry is still needed.

use std::collections::{BTreeMap, BTreeSet};

use quorate_server_base::printable::printable;
use serde::{Deserialize, Serialize};

use super::plan::{Entry, Listing};

/// The report is one value in the store.
const MAX_FINDINGS_OF_A_KIND: usize = 100;
const MAX_BYTES: usize = 256 << 10;
const MAX_TEXT: usize = 400;

/// The kinds of findings, in output order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// The bridge's picture of a side is incomplete, or it cannot copy something.
    Problem,
    OnlyInOld,
    Subscriber,
    ConfigConflict,
    ConfigNotCopied,
    /// A removed copy in r-nacos, which may yet prove to be a program.
    Expiring,
    /// The kinds from here on do not keep the old registry in use.
    Unchecked,
    InBoth,
    DiffersInQuorate,
    DiffersInOld,
    ConfigEdited,
    ConfigDeleted,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Finding {
    pub(super) kind: Kind,
    /// A service or a configuration, or empty.
    pub(super) name: String,
    pub(super) address: String,
    pub(super) detail: String,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    pub(super) registry: String,
    /// Whether the old registry can be turned off, as far as it shows.
    pub(super) safe: bool,
    pub(super) copies_in_quorate: usize,
    pub(super) copies_in_old: usize,
    /// The number of findings of each kind, including omitted ones.
    pub(super) counts: BTreeMap<Kind, usize>,
    pub(super) findings: Vec<Finding>,
    /// The first and the last of the leader's rounds that removed a copy which is still expiring.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expiring_rounds: Option<(u64, u64)>,
}

/// Remembers the round in which each expiring copy was removed.
#[derive(Default)]
pub(super) struct Removals {
    round: u64,
    copies: BTreeMap<Finding, u64>,
}

impl Removals {
    /// Takes the findings of the next round, and returns the `expiring_rounds` of its report.
    pub(super) fn update(&mut self, findings: &[Finding]) -> Option<(u64, u64)> {
        self.round += 1;
        let expiring = findings.iter().filter(|one| one.kind == Kind::Expiring);
        let round = |one| *self.copies.get(one).unwrap_or(&self.round);
        self.copies = expiring.map(|one| (one.clone(), round(one))).collect();
        Some((*self.copies.values().min()?, *self.copies.values().max()?))
    }
}

impl Kind {
    fn is_safe(self) -> bool {
        self >= Self::Unchecked
    }
}

impl Finding {
    pub(super) fn new(kind: Kind, name: &str, address: &str, detail: &str) -> Self {
        let [name, address, detail] = [name, address, detail].map(|text| printable(text, MAX_TEXT));
        Self {
            kind,
            name,
            address,
            detail,
        }
    }

    pub(super) fn about(kind: Kind, entry: &Entry, detail: &str) -> Self {
        Self::new(kind, &entry.service, &entry.instance.address, detail)
    }

    pub(super) fn unchecked(what: &str) -> Self {
        Self::new(Kind::Unchecked, "", "", what)
    }

    pub(super) fn problem(detail: impl ToString) -> Self {
        Self::new(Kind::Problem, "", "", &detail.to_string())
    }
}

impl Report {
    pub(super) fn new(registry: &str, copies: [usize; 2], mut findings: Vec<Finding>) -> Self {
        findings.sort_unstable();
        findings.dedup();
        let (mut counts, mut bytes) = (BTreeMap::new(), 0);
        findings.retain(|one| {
            let count = counts.entry(one.kind).or_insert(0);
            *count += 1;
            if *count > MAX_FINDINGS_OF_A_KIND {
                return false;
            }
            bytes += one.name.len() + one.address.len() + one.detail.len();
            bytes <= MAX_BYTES
        });
        Self {
            registry: registry.to_owned(),
            safe: counts.keys().all(|kind| kind.is_safe()),
            copies_in_quorate: copies[0],
            copies_in_old: copies[1],
            counts,
            findings,
            expiring_rounds: None,
        }
    }

    pub(super) fn is_safe_but_for(&self, kinds: &[Kind]) -> bool {
        (self.counts.keys()).all(|kind| kind.is_safe() || kinds.contains(kind))
    }
}

/// A finding for each program that is registered in the old registry.
pub(super) fn registered(old: &Listing, quorate: &Listing) -> Vec<Finding> {
    let moved = BTreeSet::from_iter(quorate.originals().map(Entry::place));
    let finding = |one: &Entry| {
        let kind = match moved.contains(&one.place()) {
            true => Kind::InBoth,
            false => Kind::OnlyInOld,
        };
        let detail = format!("{}, {}", one.instance.id, one.instance.status);
        Finding::about(kind, one, &detail)
    };
    old.originals().map(finding).collect()
}
