//! Finds a text in the lines of a content, and describes the result in JSON. The comments on the JSON types are their
//! descriptions in OpenAPI.

use std::borrow::Cow;

use quorate_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

use crate::json::state_name;

const MAX_TEXT_BYTES: usize = 256;
/// Maximum number of lines shown of one version.
const MAX_LINES: usize = 20;
/// Characters shown on each side of a match. A minified document is one line of up to 1 MiB.
const CONTEXT: usize = 100;

/// A literal text to search for.
pub struct Query {
    text: String,
    match_case: bool,
}

impl Query {
    /// # Errors
    /// The text is blank, too long, or has several lines.
    pub fn new(text: &str, match_case: bool) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err(
                "the text to search for is blank; give one, such as a host name".to_owned(),
            );
        }
        if text.len() > MAX_TEXT_BYTES || text.contains('\n') {
            return Err(format!(
                "the text to search for must be one line of at most {MAX_TEXT_BYTES} bytes; use a part of it"
            ));
        }
        Ok(Self {
            text: fold(text, match_case).into_owned(),
            match_case,
        })
    }

    /// The first matching lines, and the number of all. The time is linear in the content's size.
    pub fn lines(&self, content: &str) -> (Vec<v1::ConfigLineMatch>, u32) {
        let folded = fold(content, self.match_case);
        if !folded.contains(&self.text) {
            return (Vec::new(), 0);
        }
        let lines = content.lines().zip(folded.lines()).zip(1..);
        // Each `find` prepares the text anew, which only a line of its length pays for.
        let mut matches = lines
            .filter(|((line, _), _)| line.len() >= self.text.len())
            .filter_map(|((line, folded), number)| Some((number, line, folded.find(&self.text)?)));
        let first = matches.by_ref().take(MAX_LINES);
        let shown = Vec::from_iter(
            first.map(|(number, line, start)| excerpt(number, line, start, self.text.len())),
        );
        let total = shown.len() + matches.count();
        (shown, total as u32)
    }
}

/// Lower case in which every character keeps its byte offset. The few letters whose length would change stay.
fn fold(text: &str, match_case: bool) -> Cow<'_, str> {
    if match_case {
        return text.into();
    }
    if text.is_ascii() {
        return text.to_ascii_lowercase().into();
    }
    let lower = |letter: char| {
        let lower = letter.to_lowercase().next();
        let lower = lower.filter(|lower| lower.len_utf8() == letter.len_utf8());
        lower.unwrap_or(letter)
    };
    text.chars().map(lower).collect()
}

/// `start` and `length` are in bytes.
fn excerpt(number: u32, line: &str, start: usize, length: usize) -> v1::ConfigLineMatch {
    let (before, rest) = line.split_at(start);
    let (matched, after) = rest.split_at(length);
    let before = match before.char_indices().nth_back(CONTEXT) {
        Some((cut, dropped)) => format!("…{}", &before[cut + dropped.len_utf8()..]),
        None => before.to_owned(),
    };
    let after = match after.char_indices().nth(CONTEXT) {
        Some((cut, _)) => format!("{}…", &after[..cut]),
        None => after.to_owned(),
    };
    let start = before.chars().count() as u32;
    v1::ConfigLineMatch {
        number,
        text: format!("{before}{matched}{after}"),
        start,
        end: start + matched.chars().count() as u32,
    }
}

/// A page of a search inside documents.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigMatches)]
pub struct Matches {
    /// Sorted by namespace and name.
    documents: Vec<DocumentMatch>,
    /// Pagination cursor, if documents remain to be searched. A page's work is bounded, so even an empty one can have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The user's rights do not cover every possible document; only the readable ones are searched.
    filtered: bool,
    /// The number of readable documents that this page skips, because Nacos's clients encrypt them.
    encrypted: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigMatch)]
struct DocumentMatch {
    namespace: String,
    name: String,
    versions: Vec<VersionMatch>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigVersionMatch)]
struct VersionMatch {
    version: u64,
    /// `current`, `releasing`, `gray`, `draft`, or `replaced` if programs still get its values because Nacos has stored an invalid content.
    state: String,
    /// The first 20 matching lines.
    lines: Vec<LineMatch>,
    /// The number of all matching lines.
    total_lines: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigLineMatch)]
struct LineMatch {
    /// From 1.
    number: u32,
    /// The line, with up to 100 characters on each side of its first match. An ellipsis replaces the rest.
    text: String,
    /// The start of that match in `text`, in Unicode code points.
    start: u32,
    /// The position after that match.
    end: u32,
}

impl Matches {
    /// `cursor` spells `next` as the reader passes it back.
    pub fn new(page: v1::SearchConfigsResponse, cursor: fn(&v1::ServiceKey) -> String) -> Self {
        let line = |line: v1::ConfigLineMatch| LineMatch {
            number: line.number,
            text: line.text,
            start: line.start,
            end: line.end,
        };
        let version = |version: v1::ConfigVersionMatch| VersionMatch {
            version: version.version,
            state: state_name(version.state()),
            lines: version.lines.into_iter().map(line).collect(),
            total_lines: version.total_lines,
        };
        let document = |found: v1::ConfigMatch| {
            let v1::ServiceKey { namespace, name } = found.document.unwrap_or_default();
            DocumentMatch {
                namespace,
                name,
                versions: found.versions.into_iter().map(version).collect(),
            }
        };
        Self {
            documents: page.documents.into_iter().map(document).collect(),
            next: page.next.as_ref().map(cursor),
            filtered: page.filtered,
            encrypted: page.encrypted,
        }
    }
}
