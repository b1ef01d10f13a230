//! The differences between two canonical documents, field by field.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Value, json};

use crate::problem::{child, shown};

/// One field that was added, removed or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Routes, limits and targets go by name, as in `routes[main].to[canary].weight`. A change of their order is
    /// reported for `routes (order)`, with the lists of names.
    pub field: String,
    /// `None` if the field was added.
    pub before: Option<Value>,
    /// `None` if the field was removed.
    pub after: Option<Value>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = &self.field;
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => write!(f, "~ {field}: {before} -> {after}"),
            (Some(before), None) => write!(f, "- {field}: {before}"),
            (None, after) => write!(f, "+ {field}: {}", after.as_ref().unwrap_or(&Value::Null)),
        }
    }
}

/// The changes from `before` to `after`, where null stands for no document. Empty only if they are equal.
#[must_use]
pub fn diff(before: &Value, after: &Value) -> Vec<Change> {
    let empty = json!({});
    let [before, after] = [before, after].map(|side| if side.is_null() { &empty } else { side });
    let mut changes = Vec::new();
    compare(String::new(), Some(before), Some(after), &mut changes);
    changes
}

fn compare(field: String, before: Option<&Value>, after: Option<&Value>, out: &mut Vec<Change>) {
    if before == after {
        return;
    }
    if let (Some(Value::Object(before)), Some(Value::Object(after))) = (before, after) {
        for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            compare(child(&field, key), before.get(key), after.get(key), out);
        }
    } else if let (Some(before), Some(after)) = (named(before), named(after)) {
        compare_named(&field, &before, &after, out);
    } else {
        let (before, after) = (before.cloned(), after.cloned());
        out.push(Change {
            field,
            before,
            after,
        });
    }
}

type Named<'a> = [(&'a str, &'a Value)];

/// The items of a non-empty list with their names, if each has one of its own.
fn named(list: Option<&Value>) -> Option<Vec<(&str, &Value)>> {
    let items = list?.as_array()?.iter();
    let items = items.map(|item| Some((item.get("name").or(item.get("subset"))?.as_str()?, item)));
    let items: Vec<_> = items.collect::<Option<_>>()?;
    let names: BTreeSet<_> = items.iter().map(|(name, _)| name).collect();
    (!items.is_empty() && names.len() == items.len()).then_some(items)
}

fn compare_named(field: &str, before: &Named<'_>, after: &Named<'_>, out: &mut Vec<Change>) {
    fn find<'a>(items: &Named<'a>, name: &str) -> Option<&'a Value> {
        items.iter().find(|item| item.0 == name).map(|item| item.1)
    }
    let [old, new] = [before, after].map(|list| Vec::from_iter(list.iter().map(|item| item.0)));
    let added = new.iter().filter(|name| !old.contains(name));
    let all = old.iter().chain(added);
    for name in all.clone() {
        let field = format!("{field}[{}]", shown(name));
        compare(field, find(before, name), find(after, name), out);
    }
    // Removing items and appending others needs no mention of the order.
    if !all.filter(|name| new.contains(name)).eq(&new) {
        out.push(Change {
            field: format!("{field} (order)"),
            before: Some(json!(old)),
            after: Some(json!(new)),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(before: &Value, after: &Value) -> Vec<String> {
        diff(before, after).iter().map(Change::to_string).collect()
    }

    #[test]
    fn rules_are_compared_by_name() {
        let main = |weight| json!({"name": "main", "to": [{"subset": "a", "weight": weight}]});
        let before = json!({"call": {"attempts": 2}, "routes": [{"name": "old"}, main(5)]});
        let after = json!({"call": {"timeout": "1s"}, "routes": [{"name": "new"}, main(25)]});
        let expected = [
            "- call.attempts: 2",
            r#"+ call.timeout: "1s""#,
            r#"- routes[old]: {"name":"old"}"#,
            "~ routes[main].to[a].weight: 5 -> 25",
            r#"+ routes[new]: {"name":"new"}"#,
            r#"~ routes (order): ["old","main"] -> ["new","main"]"#,
        ];
        assert_eq!(lines(&before, &after), expected);
        assert!(diff(&after, &after).is_empty());
    }

    #[test]
    fn a_missing_document_has_no_fields() {
        let document = json!({"service": "a/b"});
        assert_eq!(lines(&Value::Null, &document), [r#"+ service: "a/b""#]);
        assert_eq!(lines(&document, &Value::Null), [r#"- service: "a/b""#]);
    }
}
