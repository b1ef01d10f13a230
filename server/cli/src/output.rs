//! What a command prints: a table for people, JSON for programs.

use std::io::Write;

use clap::{Args, ValueEnum};
use comfy_table::{Table, presets};
use quorate_server_base::failure::Failure;
use quorate_server_base::printable::printable;
use quorate_server_base::readable::Column;
use serde_json::{Map, Value};

use crate::failed;

/// The characters that are shown of a table's cell or a line's field.
const MAX_CELL: usize = 1024;

/// The shape of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Table,
    /// One JSON document, or one per line for commands that stream
    Json,
}

/// The `--output` flag.
#[derive(Args, Clone, Copy, Debug, Default)]
#[group(id = "output-flag")]
pub struct Output {
    /// Output format
    #[arg(
        long,
        global = true,
        env = "QUORATE_OUTPUT",
        value_name = "FORMAT",
        value_enum,
        default_value_t = Format::Table
    )]
    output: Format,
}

impl From<Output> for Format {
    fn from(flag: Output) -> Self {
        flag.output
    }
}

/// A column's name, and how to get its value from an item.
pub(crate) type Field<T> = (&'static str, fn(&T) -> Value);

/// Prints rows in the format asked for.
pub struct Printer {
    format: Format,
}

impl Printer {
    pub fn new(format: impl Into<Format>) -> Self {
        Self {
            format: format.into(),
        }
    }

    pub fn format(&self) -> Format {
        self.format
    }

    /// A list: a table with these columns, or an array of objects with these keys. The rows hold
    /// one value per column. A column's name gives its unit: see [`Column`].
    pub(crate) fn rows(&self, columns: &[&str], rows: Vec<Vec<Value>>) -> Result<(), Failure> {
        match self.format {
            Format::Table => print(&table(columns, &rows)),
            Format::Json => {
                let objects = rows.into_iter().map(|row| object(columns, row)).collect();
                self.json(&Value::Array(objects))
            }
        }
    }

    /// Like [`Self::rows`], with one row for each item.
    pub(crate) fn list<'a, T: 'a>(
        &self,
        fields: &[Field<T>],
        items: impl IntoIterator<Item = &'a T>,
    ) -> Result<(), Failure> {
        let names = Vec::from_iter(fields.iter().map(|(name, _)| *name));
        let row = |item| fields.iter().map(|(_, value)| value(item)).collect();
        self.rows(&names, items.into_iter().map(row).collect())
    }

    /// A further table, after an empty line. It is left out if it has no items.
    pub(crate) fn section<T>(&self, fields: &[Field<T>], items: &[T]) -> Result<(), Failure> {
        if items.is_empty() {
            return Ok(());
        }
        self.raw(b"")?;
        self.list(fields, items)
    }

    /// One item: a table with one row, or an object.
    pub(crate) fn record<T>(&self, fields: &[Field<T>], item: &T) -> Result<(), Failure> {
        match self.format {
            Format::Table => self.list(fields, [item]),
            Format::Json => self.json(&object_of(fields, item)),
        }
    }

    /// One result: the bytes as in [`Self::raw`], or the JSON value.
    pub fn raw_or_json(&self, bytes: impl AsRef<[u8]>, value: &Value) -> Result<(), Failure> {
        match self.format {
            Format::Table => self.raw(bytes.as_ref()),
            Format::Json => self.json(value),
        }
    }

    /// A line of text, for the table format.
    pub(crate) fn line(&self, text: &str) -> Result<(), Failure> {
        self.step(&[text], &Value::Null)
    }

    /// One step of something that goes on: a line of tab-separated fields, or an object on a line.
    pub fn step(&self, fields: &[&str], value: &Value) -> Result<(), Failure> {
        match self.format {
            Format::Table => {
                let fields: Vec<_> = fields
                    .iter()
                    .map(|field| printable(field, MAX_CELL))
                    .collect();
                print(&fields.join("\t"))
            }
            Format::Json => self.json(value),
        }
    }

    /// Keys, one per line, escaped as in a table but never shortened.
    pub(crate) fn keys<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Result<(), Failure> {
        let lines = keys.map(|key| printable(&cell(&bytes(key)), usize::MAX));
        print(&lines.collect::<Vec<_>>().join("\n"))
    }

    /// Bytes exactly as they are, with a line break behind: for the value of one key.
    pub fn raw(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.exact(bytes).and_then(|()| self.exact(b"\n"))
    }

    /// Bytes exactly as they are.
    pub(crate) fn exact(&self, bytes: &[u8]) -> Result<(), Failure> {
        let mut out = std::io::stdout().lock();
        out.write_all(bytes)
            .and_then(|()| out.flush())
            .map_err(|error| cannot_print(&error))
    }

    pub fn json(&self, value: &Value) -> Result<(), Failure> {
        print(&value.to_string())
    }
}

fn print(text: &str) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{text}")
        .and_then(|()| out.flush())
        .map_err(|error| cannot_print(&error))
}

fn cannot_print(error: &std::io::Error) -> Failure {
    // A reader such as `head` has seen enough.
    if error.kind() == std::io::ErrorKind::BrokenPipe {
        return failed("");
    }
    failed(format!("cannot write to stdout: {error}"))
}

pub(super) fn table(columns: &[&str], rows: &[Vec<Value>]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    let columns: Vec<Column> = columns.iter().map(|name| Column::named(name)).collect();
    table.set_header(columns.iter().map(|column| &column.heading));
    for row in rows {
        table.add_row(columns.iter().zip(row).map(|(column, value)| {
            let readable = column.readable(value);
            readable.unwrap_or_else(|| printable(&cell(value), MAX_CELL))
        }));
    }
    if let Some(first) = table.column_mut(0) {
        first.set_padding((0, 1));
    }
    table.trim_fmt()
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_owned(),
        Value::Object(map) if map.is_empty() => "-".to_owned(),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        Value::Object(map) => map
            .iter()
            .map(|(key, value)| format!("{key}={}", cell(value)))
            .collect::<Vec<_>>()
            .join(","),
        other => other.to_string(),
    }
}

/// Call it before a secret is printed: a redirection creates a file that every user may read.
pub fn protect_stdout() -> Result<(), Failure> {
    let stdout = std::os::fd::AsFd::as_fd(&std::io::stdout()).try_clone_to_owned();
    let closed =
        stdout.and_then(|stdout| quorate_server_base::replacement::close_to_others(&stdout.into()));
    closed.map_err(|error| failed(format!("cannot write to the output file: {error}")))
}

pub(super) fn object(columns: &[&str], row: Vec<Value>) -> Value {
    let keys = columns.iter().map(|column| (*column).to_owned());
    Value::Object(keys.zip(row).collect::<Map<_, _>>())
}

/// An item as a JSON object with these fields.
pub(super) fn object_of<T>(fields: &[Field<T>], item: &T) -> Value {
    fields
        .iter()
        .map(|(name, value)| (*name, value(item)))
        .collect()
}

/// Items as a JSON array of such objects.
pub(super) fn objects<T>(fields: &[Field<T>], items: &[T]) -> Value {
    items.iter().map(|item| object_of(fields, item)).collect()
}

/// Bytes as JSON has them: text if it is UTF-8, else `{"hex": …}`.
pub fn bytes(bytes: &[u8]) -> Value {
    serde_json::json!(quorate_server_base::bytes_json::AnyBytes::from(bytes))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_has_a_heading_and_aligned_columns() {
        let rows = vec![
            vec![json!("web"), json!(3), json!({"a": "b"})],
            vec![json!("payments"), json!(12), json!({})],
        ];
        let text = table(&["service", "up", "metadata"], &rows);
        let lines: Vec<_> = text.lines().map(str::trim_end).collect();
        assert!(lines[0].starts_with("SERVICE"), "{text}");
        assert_eq!(lines.len(), 3);
        let column = lines[0].find("UP").unwrap();
        assert_eq!(&lines[1][column..=column], "3");
        assert!(lines[1].ends_with("a=b") && lines[2].ends_with('-'));
    }

    #[test]
    fn objects_have_the_columns_as_keys() {
        let value = object(&["key", "revision"], vec![json!("a"), json!(7)]);
        assert_eq!(value, json!({"key": "a", "revision": 7}));
    }

    #[test]
    fn bytes_that_are_no_text_are_hexadecimal() {
        assert_eq!(bytes(b"abc"), json!("abc"));
        assert_eq!(bytes(&[0xff, 0x00]), json!({"hex": "ff00"}));
    }
}
