//! The records with which a promoted standby serves its source's edge nodes and links.
//!
//! The source prepares them, a mirror carries them, and the standby stores them in one document. Only revocations take
//! effect before the promotion.

use std::time::Duration;

use prost::Message as _;
use quorate_auth::EDGE_ROLE;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{self, Handover, MirroredDocument, StandbyCluster};
use quorate_server_base::authority::{records, succession};
use quorate_server_base::links::EXPORTS;
use quorate_store::kinds::HANDOVER;

use crate::catalog::{decode, deleting, document, read, unchanged};
use crate::links::{self, IMPORTS, REGION};
use crate::{Catalog, installation};

pub(crate) fn is_stored(catalog: &Catalog) -> bool {
    catalog.get(HANDOVER).is_some()
}

/// The stored handover, unless the standby has followed another source since.
pub fn pending(catalog: &Catalog) -> Option<Handover> {
    let handover: Handover = read(catalog, HANDOVER)?;
    [0, handover.source_cluster_id]
        .contains(&catalog.standby().source_cluster_id)
        .then_some(handover)
}

/// Builds the handover for a standby. Runs in the source cluster.
pub fn prepare(
    catalog: &Catalog,
    cluster_id: u64,
    standby: &StandbyCluster,
    now: Duration,
) -> Handover {
    let region = catalog.get(REGION).map(|content| (REGION, content));
    let copy = |(name, content): (&str, &[u8])| MirroredDocument {
        name: name.to_owned(),
        content: Some(content.to_vec()),
    };
    let mut handover = Handover {
        source_cluster_id: cluster_id,
        installation: installation::of(catalog),
        links: region
            .into_iter()
            .chain(link_documents(catalog))
            .map(copy)
            .collect(),
        ..Handover::default()
    };
    let Some(authority) = records::authority(catalog).filter(|_| !standby.ca_pin.is_empty()) else {
        return handover;
    };
    let tokens = records::tokens(catalog, now)
        .into_iter()
        .filter(records::is_for_edges);
    handover.revoked_edge_tokens = records::revoked_tokens(catalog, now);
    match catalog.auth().user(EDGE_ROLE) {
        Some(user) if user.has_role(EDGE_ROLE) => handover.edge_tokens.extend(tokens),
        // The edge nodes are locked out here, and must stay so there.
        Some(_) => {}
        None => handover
            .revoked_edge_tokens
            .extend(tokens.map(|token| records::revocation(&token))),
    }
    handover.edge_rights = edge_rights(catalog).to_vec();
    if !handover.edge_tokens.is_empty() || catalog.usage(EXPORTS).0 > 0 {
        handover.successions = records::successions(catalog);
        handover
            .successions
            .extend(authority.endorse(standby.ca_pin.clone()));
    }
    handover
}

/// At the standby: stores or removes the handover; `None` if nothing changes.
pub fn store(catalog: &Catalog, new: Option<Handover>) -> Option<Amendment> {
    let Some(mut new) = new else {
        return is_stored(catalog).then(|| deleting(catalog, [HANDOVER.to_owned()]));
    };
    let old = pending(catalog);
    // The source signs anew each time, which is no change.
    for step in &mut new.successions {
        let mut known = old.iter().flat_map(|old| &old.successions);
        if let Some(known) = known.find(|known| succession::is_same(known, step)) {
            step.clone_from(known);
        }
    }
    // Roles are not mirrored, so rights that the standby has itself stay as they are.
    if !edge_rights(catalog).is_empty() {
        new.edge_rights.clear();
    }
    new.inherited_links = inherited_links(catalog, old.as_ref(), &new);
    if old.as_ref() == Some(&new) {
        return None;
    }
    let mut amendment = records::merge_tokens(catalog, &[], &new.revoked_edge_tokens);
    amendment.put.push(document(HANDOVER.to_owned(), &new));
    Some(amendment)
}

/// Tells the links that came with a snapshot, or from the time as the primary, from those made for the standby.
fn inherited_links(
    catalog: &Catalog,
    old: Option<&Handover>,
    new: &Handover,
) -> Vec<v1::Signature> {
    let source = new.installation.as_ref().map(|one| one.id);
    let is_copy = installation::own(catalog).is_some_and(|own| Some(own.id) == source);
    let of_source = Vec::from_iter(
        new.links
            .iter()
            .filter_map(|one| signature(&one.name, one.content())),
    );
    let is_inherited = |own: &v1::Signature| match old {
        _ if of_source.contains(own) => true,
        Some(old) => old.inherited_links.contains(own),
        None => is_copy && own.at_ms <= catalog.standby().since_ms,
    };
    let own = link_documents(catalog).filter_map(|(name, content)| signature(name, content));
    own.filter(is_inherited).collect()
}

/// After a promotion: puts the handover into effect, and removes it.
pub(crate) fn apply(catalog: &Catalog) -> Amendment {
    if catalog.is_standby() {
        return unchanged(catalog);
    }
    let handover = pending(catalog).unwrap_or_default();
    let mut amendment = records::merge_tokens(catalog, &handover.edge_tokens, &[]);
    amendment.delete.push(HANDOVER.to_owned());
    if !handover.successions.is_empty() {
        amendment
            .put
            .push(records::add_successions(catalog, &handover.successions));
    }
    let is_own = |name: &str| {
        let signed = catalog
            .get(name)
            .and_then(|content| signature(name, content));
        signed.is_some_and(|signed| !handover.inherited_links.contains(&signed))
    };
    let region = handover.links.iter().find(|one| one.name == REGION);
    let region = region.and_then(|one| decode::<v1::RegionSettings>(REGION, one.content()));
    // A standby that is another region cannot use the links, whose tokens name the source's.
    if region.is_some_and(|region| links::region(catalog).is_none_or(|own| own.name == region.name))
    {
        let inherited = link_documents(catalog).filter(|(name, _)| !is_own(name));
        amendment
            .delete
            .extend(inherited.map(|(name, _)| name.to_owned()));
        let is_link = |one: &MirroredDocument| signature(&one.name, one.content()).is_some();
        let taken = handover
            .links
            .iter()
            .filter(|one| one.name == REGION || (is_link(one) && !is_own(&one.name)));
        amendment.put.extend(taken.map(|one| Document {
            name: one.name.clone(),
            content: one.content().to_vec(),
        }));
    }
    amendment
}

fn edge_rights(catalog: &Catalog) -> &[v1::ServicePermission] {
    catalog
        .auth()
        .role(EDGE_ROLE)
        .map(|role| role.services())
        .unwrap_or_default()
}

fn link_documents(catalog: &Catalog) -> impl Iterator<Item = (&str, &[u8])> {
    catalog.under(IMPORTS).chain(catalog.under(EXPORTS))
}

/// Identifies an operator's last change of a link; `None` for any other document.
fn signature(name: &str, content: &[u8]) -> Option<v1::Signature> {
    let signature = if name.starts_with(IMPORTS) {
        v1::LinkImport::decode(content)
            .unwrap_or_default()
            .signature
    } else if name.starts_with(EXPORTS) {
        v1::LinkExport::decode(content)
            .unwrap_or_default()
            .signature
    } else {
        return None;
    };
    Some(signature.unwrap_or_default())
}
