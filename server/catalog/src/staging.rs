//! The catalog of a staging copy: without the original's identity and credentials, and without what reaches outside.

use prost::Message as _;
use quorate_proto::log::Document;
use quorate_proto::v1::{PersistentInstance, RegionSettings};
use quorate_server_base::authority::{hex, records};
use quorate_server_base::links::EXPORTS;
use quorate_store::kinds::{HANDOVER, INSTALLATION, Kind};

use crate::Catalog;
use crate::catalog::{INSTANCES, document};
use crate::holder::Owner;
use crate::installation;
use crate::links::{IMPORTS, REGION};

/// The document that marks a copy. It has the pins of the original's CAs in hexadecimal, one per line.
pub const MARK: &str = "staging";
/// The warning that a copy keeps the encrypted secrets of configuration documents.
pub const SECRETS_WARNING: &str = "this staging copy can read the original's document secrets if its --secrets-key-file has \
    the original's key; to prevent that, give it a key of its own, and set the secrets again";
/// The metadata key of a registration through Consul's API.
const CONSUL_RECORD: &str = "consul.registration";

pub fn is_copy(catalog: &Catalog) -> bool {
    catalog.get(MARK).is_some()
}

/// The documents of a copy, without a CA, and a line for each thing that is turned off.
pub fn copy(original: &Catalog, token_key: &[u8], root_hash: &str) -> (Vec<Document>, Vec<String>) {
    let (mut documents, mut turned_off) = (Vec::new(), Vec::new());
    let (mut probes, mut registrations) = (0, 0);
    for (name, content) in original.under("") {
        // A kind of a later release may hold a secret.
        let Some(kind) = Kind::of(name) else { continue };
        let rest = &name[kind.prefix.len()..];
        match kind.prefix {
            IMPORTS => turned_off.push(format!("the import from the region {rest}")),
            EXPORTS => turned_off.push(format!("the export to the region {rest}")),
            "edge-token/" => turned_off.push(format!("the edge nodes' join token {rest}")),
            "authority/" | "certificate/" | "revoked/" | "alert/" | "standby/state" | HANDOVER
            | INSTALLATION | MARK => {}
            REGION => {
                let mut region = RegionSettings::decode(content).unwrap_or_default();
                region.drain_percent = 0;
                documents.push(document(name.to_owned(), &region));
            }
            INSTANCES => {
                let mut one = PersistentInstance::decode(content).unwrap_or_default();
                if one.probe.take().is_some() {
                    // Its checks cannot be separated from it.
                    if one
                        .instance
                        .iter()
                        .any(|it| it.metadata.contains_key(CONSUL_RECORD))
                    {
                        registrations += 1;
                        continue;
                    }
                    probes += 1;
                }
                documents.push(Owner::of(content).document(name.to_owned(), &one));
            }
            _ => documents.push(Document {
                name: name.to_owned(),
                content: quorate_auth::with_new_credentials(
                    name,
                    content.to_vec(),
                    token_key,
                    root_hash,
                ),
            }),
        }
    }
    let standbys = installation::standbys(original).into_iter();
    turned_off.extend(standbys.map(|one| format!("the standby {:x}", one.cluster_id)));
    for (count, what) in [
        (probes, "the probes of persistent instances"),
        (registrations, "the Consul registrations with probes"),
        (
            original.auth().user_names().count(),
            "the passwords, tokens and certificates of users",
        ),
    ] {
        turned_off.extend((count > 0).then(|| format!("{what} ({count})")));
    }
    let mut content = original.get(MARK).unwrap_or_default().to_vec();
    for pin in records::authority(original).iter().flat_map(|ca| ca.pins()) {
        content.extend(format!("{}\n", hex(&pin)).bytes());
    }
    documents.push(Document {
        name: MARK.to_owned(),
        content,
    });
    (documents, turned_off)
}
