//! One page of a search inside documents.
//!
//! Only contents as written are read, where a secret is a placeholder. Nothing is decrypted or inherited, so a result
//! depends neither on a secret's value nor on another document.

use prost::Message;
use quorate_documents::foreign::DATA_KEY;
use quorate_documents::search::Query;
use quorate_documents::state::{candidate, grays, number, state_of};
use quorate_proto::v1::{
    ConfigDocument, ConfigFormat, ConfigMatch, ConfigVersion, ConfigVersionMatch,
    SearchConfigsResponse,
};
use quorate_store::Catalog;
use quorate_types::ServiceKey;

use super::{foreign, store};

/// A page ends with the document that takes it over one of these sizes.
const MAX_READ_BYTES: usize = 8 << 20;
const MAX_RESPONSE_BYTES: usize = 512 << 10;

/// Searches `documents` in their order. They must all be readable, because they decide where the page ends.
pub fn search(
    catalog: &Catalog,
    documents: impl Iterator<Item = (ServiceKey, ConfigDocument)>,
    query: &Query,
    limit: usize,
) -> SearchConfigsResponse {
    let mut page = SearchConfigsResponse::default();
    let (mut read_bytes, mut response_bytes) = (0, 0);
    let mut documents = documents.peekable();
    while let Some((key, document)) = documents.next() {
        let versions = live_versions(catalog, &key, &document);
        read_bytes += versions.iter().map(Message::encoded_len).sum::<usize>();
        if versions.iter().any(|version| is_encrypted(&key, version)) {
            page.encrypted += 1;
        } else if let Some(found) = find(&document, &versions, query) {
            response_bytes += found.encoded_len();
            page.documents.push(found);
        }
        if page.documents.len() >= limit
            || read_bytes >= MAX_READ_BYTES
            || response_bytes >= MAX_RESPONSE_BYTES
        {
            page.next = documents.peek().and(document.key);
            break;
        }
    }
    page
}

/// The versions that a program can get, and the draft, with their bodies.
fn live_versions(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
) -> Vec<ConfigVersion> {
    let numbers = [document.current.as_ref(), candidate(document)].map(number);
    let numbers = numbers
        .into_iter()
        .chain(grays(document))
        .chain([number(document.draft.as_ref())]);
    let mut versions = Vec::from_iter(
        numbers
            .filter(|number| *number > 0)
            .filter_map(|number| store::version(catalog, key, number).ok()),
    );
    let mut bodies = versions.iter().filter_map(|version| version.body.as_ref());
    if bodies.any(|body| body.lapsed_format() != ConfigFormat::Unspecified) {
        let fallback = foreign::last_valid(catalog, key, document);
        let current = number(document.current.as_ref());
        versions.extend(fallback.filter(|version| version.number != current));
    }
    versions
}

/// In Nacos, a data id that starts with `cipher-` asks for encryption. A client without the plugin sends such a
/// content in clear text and without a key, and it is a secret all the same.
fn is_encrypted(key: &ServiceKey, version: &ConfigVersion) -> bool {
    let body = version.body.as_ref();
    let mut group_and_data_id = key.name().split("@@");
    body.is_some_and(|body| body.attributes.contains_key(DATA_KEY))
        || group_and_data_id.any(|part| part.starts_with("cipher-"))
}

fn find(
    document: &ConfigDocument,
    versions: &[ConfigVersion],
    query: &Query,
) -> Option<ConfigMatch> {
    let versions = Vec::from_iter(versions.iter().filter_map(|version| {
        let (lines, total_lines) = query.lines(&version.body.as_ref()?.content);
        (total_lines > 0).then(|| ConfigVersionMatch {
            version: version.number,
            state: state_of(document, version.number).into(),
            lines,
            total_lines,
        })
    }));
    (!versions.is_empty()).then(|| ConfigMatch {
        document: document.key.clone(),
        versions,
    })
}
