//! The part of the catalog that edge nodes get.

use prost::Message as _;
use quorate_proto::v1::{MirrorCatalogResponse, PersistentInstance};
use quorate_server_base::authority::sha256;
use quorate_server_base::probe;
use quorate_store::Catalog;
use quorate_store::kinds::Kind;

use crate::catalog::{INSTANCES, updates};
use crate::holder::Owner;
use crate::links;

const PAGE_BYTES: usize = 1 << 20;

/// The kinds of document that discovery depends on.
const KINDS: &[&str] = &[
    "auth/",
    quorate_store::kinds::LOGOUTS,
    "cluster/slots",
    "gateway/",
    INSTANCES,
    updates::UPDATES,
    links::IMPORTS,
    "override/",
    "policy/",
    "policy-clock",
    "policy-deleted/",
    "quota/",
    links::REGION,
    "revoked/",
];

/// The changes after the version `since`, or all documents, without their secrets. There is at least one page.
pub fn pages(catalog: &Catalog, since: u64) -> impl Iterator<Item = MirrorCatalogResponse> {
    let is_wanted = |name: &str| Kind::of(name).is_some_and(|kind| KINDS.contains(&kind.prefix));
    let mut after = Some(String::new());
    std::iter::from_fn(move || {
        let mut page = catalog.page(since, &after.take()?, PAGE_BYTES, is_wanted);
        after = page
            .documents
            .last()
            .filter(|_| page.more)
            .map(|last| last.name.clone());
        for document in &mut page.documents {
            let content = document.content.take();
            document.content = content.map(|content| without_secrets(&document.name, content));
        }
        Some(page)
    })
}

fn without_secrets(name: &str, content: Vec<u8>) -> Vec<u8> {
    if name.starts_with(links::IMPORTS) {
        return Vec::new();
    }
    if !name.starts_with(INSTANCES) {
        return quorate_auth::without_secrets(name, content, sha256);
    }
    let mut instance = PersistentInstance::decode(&*content).unwrap_or_default();
    probe::checks::withhold_secrets(&mut instance);
    let owner = Owner::of(&content);
    owner.document(String::new(), &instance).content
}
