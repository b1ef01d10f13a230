//! What the registry keeps in the store's catalog, and under which names.

use prost::Message;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1;
use quorate_store::Catalog;

const SLOTS: &str = "cluster/slots";

/// The slot table, once there is one.
pub(crate) fn slot_table(catalog: &Catalog) -> Option<v1::SlotTable> {
    read(SLOTS, catalog.get(SLOTS)?)
}

/// What makes this the slot table.
pub(crate) fn set_slot_table(catalog: &Catalog, table: &v1::SlotTable) -> Amendment {
    Amendment {
        version: catalog.version(),
        put: vec![document(SLOTS, table)],
        delete: Vec::new(),
    }
}

fn document(name: &str, content: &impl Message) -> Document {
    Document {
        name: name.to_owned(),
        content: content.encode_to_vec(),
    }
}

fn read<T: Message + Default>(name: &str, content: &[u8]) -> Option<T> {
    T::decode(content)
        .inspect_err(|error| tracing::error!(name, %error, "a document does not read"))
        .ok()
}
