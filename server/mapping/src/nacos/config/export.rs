//! The files of an export: `GROUP/DATA_ID` for each configuration, and one with their fields.

use std::collections::HashMap;

use quorate_documents::foreign::yaml_value;
use serde_json::Value;

use super::{APP, DATA_KEY, Fields, fields};

/// Has a YAML list with the fields.
const METADATA: &str = ".metadata.yml";
/// The older form has only lines of `GROUP.NAME~SUFFIX.app=APPLICATION`.
const APPLICATIONS: &str = ".meta.yml";
/// Nacos's words for a listed configuration without a file.
const NO_FILE: &str = "未在文件中找到: ";

/// Maximum number of configurations in one import.
pub const MAX_ITEMS: usize = 10_000;

/// A path and its text.
pub type File = (String, String);

/// One configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The configuration's group, which is its folder in the export.
    pub group: String,
    /// The configuration's `dataId`, which is its file name.
    pub data_id: String,
    /// The configuration's content, which is the file's text.
    pub content: String,
    /// From the metadata.
    pub fields: Fields,
}

fn application_key(group: &str, data_id: &str) -> String {
    match data_id.rsplit_once('.') {
        Some((name, suffix)) => format!("{group}.{name}~{suffix}.app"),
        None => format!("{group}.{data_id}.app"),
    }
}

/// The older form is not used for encrypted contents, whose keys it would lose.
#[must_use]
pub fn write(items: Vec<Item>, is_older_form: bool) -> Vec<File> {
    let is_older_form = is_older_form && !items.iter().any(|one| one.fields.contains_key(DATA_KEY));
    let (mut files, mut lines) = (Vec::new(), Vec::new());
    for Item {
        group,
        data_id,
        content,
        mut fields,
    } in items
    {
        files.push((format!("{group}/{data_id}"), content));
        if is_older_form {
            let key = application_key(&group, &data_id);
            lines.extend(
                fields
                    .get(APP)
                    .map(|app| format!("{key}={}\r\n", app.replace(['\r', '\n'], " "))),
            );
            continue;
        }
        fields.entry(APP).or_default();
        lines.push(format!(
            "- dataId: {}\n  group: {}\n",
            quoted(&data_id),
            quoted(&group)
        ));
        lines.extend(
            fields
                .iter()
                .map(|(name, value)| format!("  {name}: {}\n", quoted(value))),
        );
    }
    let metadata = match (is_older_form, lines.is_empty()) {
        (true, true) => return files,
        (true, false) => (APPLICATIONS.to_owned(), lines.concat()),
        (false, true) => (METADATA.to_owned(), "metadata: []\n".to_owned()),
        (false, false) => (
            METADATA.to_owned(),
            format!("metadata:\n{}", lines.concat()),
        ),
    };
    files.push(metadata);
    files
}

/// YAML allows fewer characters in a string than JSON.
fn quoted(text: &str) -> String {
    let escaped = |c: char| match c {
        '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
            format!("\\u{:04x}", u32::from(c))
        }
        _ => c.to_string(),
    };
    Value::from(text).to_string().chars().map(escaped).collect()
}

/// The configurations in the order of their import, and the names of what cannot be imported. Of two files with one path,
/// the later counts.
#[must_use]
pub fn read(files: Vec<File>) -> (Vec<Item>, Vec<String>) {
    let paths: Vec<_> = files.iter().map(|(path, _)| (path.clone(), None)).collect();
    let mut files: HashMap<_, _> = files.into_iter().collect();
    let (mut items, mut unrecognized) = (Vec::new(), Vec::new());
    let listed = files
        .remove(METADATA)
        .map_or(Vec::new(), |text| listed(&text));
    if listed.contains(&None) {
        unrecognized.push(METADATA.to_owned());
    }
    let applications = files.remove(APPLICATIONS).unwrap_or_default();
    let lines = applications
        .trim_start_matches('\u{feff}')
        .split(['\r', '\n']);
    let pairs = lines.filter_map(|line| line.split_once('='));
    let applications: HashMap<_, _> = pairs.map(|(key, app)| (key.trim(), app.trim())).collect();
    let listed = listed
        .into_iter()
        .flatten()
        .map(|(path, fields)| (path, Some(fields)));
    for (path, fields) in listed.chain(paths) {
        let Some(content) = files.remove(&path) else {
            unrecognized.extend(fields.map(|_| format!("{NO_FILE}{path}")));
            continue;
        };
        let Some((group, data_id)) = path.split_once('/').filter(|(_, rest)| !rest.contains('/'))
        else {
            unrecognized.push(path);
            continue;
        };
        let app = applications.get(&*application_key(group, data_id));
        items.push(Item {
            group: group.to_owned(),
            data_id: data_id.to_owned(),
            content,
            fields: fields.unwrap_or_else(|| {
                app.map(|app| (APP, (*app).to_owned()))
                    .into_iter()
                    .collect()
            }),
        });
    }
    (items, unrecognized)
}

/// Each entry's path and fields, or `None` for one that cannot be read.
fn listed(metadata: &str) -> Vec<Option<(String, Fields)>> {
    let entry = |one: &Value| {
        let text = |name: &str| match &one[name] {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        };
        Some((
            format!("{}/{}", text("group")?, text("dataId")?),
            fields(text),
        ))
    };
    if let Some(all) = yaml_value(metadata).unwrap_or_default()["metadata"].as_array() {
        return all.iter().map(entry).collect();
    }
    // A large export exceeds the parser's limit for one document.
    let mut parts = metadata.split("\n- ").skip(1);
    let first = parts.by_ref().take(MAX_ITEMS);
    let mut all: Vec<_> = first
        .map(|part| entry(&yaml_value(&format!("- {part}\n"))?[0]))
        .collect();
    if all.is_empty() || parts.next().is_some() {
        all.push(None);
    }
    all
}
