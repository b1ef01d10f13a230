//! The difference between two versions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::v1::{ConfigBody, ConfigVersion};
use similar::TextDiff;

use crate::json::full_name;
use crate::profiles::Profiles;
use crate::stack::Stack;
use crate::syntax::format_name;

/// After this, the diff is still right, but may be longer than necessary.
const TIMEOUT: Duration = Duration::from_millis(500);
const MAX_VALUE_LINES: usize = 200;

/// A line for each changed setting, and unified diffs of the schema and the content. Empty if the versions are equal.
/// A default `from` stands for no version. With the two on their parents, there is also a line for each changed value,
/// unless the contents alone show them.
pub fn diff(from: &ConfigVersion, to: &ConfigVersion, stacks: Option<&[Stack<'_>; 2]>) -> String {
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
    for name in BTreeSet::from_iter(old.attributes.keys().chain(new.attributes.keys())) {
        if from.number > 0 && old.attributes.get(name) != new.attributes.get(name) {
            out += &format!("attribute {}: changed\n", name.escape_debug());
        }
    }
    let is_reread = from.rules != to.rules && from.number > 0 && old.content == new.content;
    if is_reread {
        out += "rules: the content is read by other rules; see 'quorate doctor'\n";
    }
    if let Some(stacks) = stacks.filter(|both| is_reread || both.iter().any(Stack::is_composed)) {
        out += &changed_values(stacks);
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

/// Such as `value db.host: "a" -> "b"`. For a profile, only what differs from the change for a reader without one.
fn changed_values(stacks: &[Stack<'_>; 2]) -> String {
    let mut readers = vec![Profiles::default()];
    for stack in stacks.iter().rev() {
        for example in stack.conditions().unwrap_or_default().examples {
            readers.extend((!readers.contains(&example)).then_some(example));
        }
    }
    let (mut lines, mut common, mut count) = (String::new(), BTreeMap::new(), 0);
    for profiles in &readers {
        let [old, new] = stacks.each_ref().map(|stack| {
            let entries = stack.values(profiles, false).unwrap_or_default().entries;
            BTreeMap::from_iter(entries.into_iter().map(|one| (one.key, one.value)))
        });
        let shown = |value: Option<&String>| match value {
            Some(value) if value.chars().nth(200).is_some() => {
                format!("{:?}...", format!("{value:.200}"))
            }
            Some(value) => format!("{value:?}"),
            None => "not set".to_owned(),
        };
        let keys = old.keys().chain(new.keys()).chain(common.keys());
        for key in BTreeSet::from_iter(keys.cloned()) {
            let (before, after) = (old.get(&key), new.get(&key));
            let change =
                (before != after).then(|| format!("{} -> {}", shown(before), shown(after)));
            if change.as_ref() == common.get(&key) {
                continue;
            }
            count += 1;
            if count <= MAX_VALUE_LINES {
                let name = match profiles.is_empty() {
                    true => format!("{key:.200}"),
                    false => format!("{key:.200} (profiles {profiles:.100})"),
                };
                let change = change.as_deref().unwrap_or("unchanged");
                lines += &format!("value {}: {change}\n", name.replace(char::is_control, " "));
            }
            if let Some(change) = change.filter(|_| profiles.is_empty()) {
                common.insert(key, change);
            }
        }
    }
    match count.checked_sub(MAX_VALUE_LINES) {
        None | Some(0) => lines,
        Some(more) => lines + &format!("values: {more} more change\n"),
    }
}
