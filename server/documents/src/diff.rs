//! The difference between two versions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::v1::{ConfigBody, ConfigVersion};
use similar::TextDiff;

use crate::json::full_name;
use crate::syntax::format_name;

/// After this, the diff is still right, but may be longer than necessary.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A line for each changed setting, and unified diffs of the schema and the content. Empty if the versions are equal.
/// A default `from` stands for no version.
pub fn diff(from: &ConfigVersion, to: &ConfigVersion) -> String {
    let mut out = String::new();
    let parents = |version: &ConfigVersion| match &version.inherits[..] {
        [] => "nothing".to_owned(),
        all => Vec::from_iter(all.iter().map(full_name)).join(", "),
    };
    if from.number > 0 && from.format != to.format {
        out += &format!(
            "format: {} -> {}\n",
            format_name(from.format()),
            format_name(to.format())
        );
    }
    if from.inherits != to.inherits {
        out += &format!("inherits: {} -> {}\n", parents(from), parents(to));
    }
    let none = ConfigBody::default();
    let [old, new] = [from, to].map(|version| version.body.as_ref().unwrap_or(&none));
    let [before, after] = [(from, old), (to, new)]
        .map(|(version, body)| BTreeMap::from_iter(version.secret_names.iter().zip(&body.secrets)));
    for name in BTreeSet::from_iter(before.keys().chain(after.keys())) {
        let change = match (before.get(name), after.get(name)) {
            (None, _) => "added",
            (_, None) => "removed",
            (old, new) if old != new => "changed",
            _ => continue,
        };
        out += &format!("secret {name}: {change}\n");
    }
    for (part, old, new) in [
        ("schema of ", &old.schema, &new.schema),
        ("", &old.content, &new.content),
    ] {
        let [old_name, new_name] =
            [from, to].map(|version| format!("{part}version {}", version.number));
        let lines = TextDiff::configure()
            .timeout(TIMEOUT)
            .diff_lines(old.as_str(), new.as_str());
        out += &lines
            .unified_diff()
            .header(&old_name, &new_name)
            .to_string();
    }
    out
}
