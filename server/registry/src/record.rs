//! An instance as the registry holds it: its texts packed into one allocation, its hash known.
//!
//! A [`quorate_types::Instance`] with three metadata entries takes over 900 bytes, most of it
//! unused room in its map. A million packed ones fit where that many would not.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use prost::encoding::{encode_varint, encoded_len_varint};
use quorate_policy::{Policy, router};
use quorate_proto::{convert, v1};
use quorate_types::origin::{self, ORIGIN_METADATA};
use quorate_types::worker::WorkerId;
use quorate_types::{ContentHash, Error, Instance, InstanceStatus, Selector, Ttl};

/// An immutable version of an instance.
#[derive(Debug)]
pub(crate) struct Record {
    revision: u64,
    hash: ContentHash,
    ttl: Ttl,
    weight: u16,
    status: InstanceStatus,
    /// Id, address (empty if it is the id), zone, version, then keys and values of the metadata,
    /// each after its length as a varint.
    packed: Box<[u8]>,
}

/// A validated instance on its way into a service: packed before any lock is taken.
pub(crate) struct Draft {
    instance: Instance,
    /// The revision that its client says it has elsewhere: it counts if nothing is known of the instance here.
    pub(crate) resumes: Option<u64>,
    packed: Box<[u8]>,
}

/// A record as a key: equal by the instance's id alone.
#[derive(Clone, Debug)]
pub(crate) struct ById(pub(crate) Arc<Record>);

struct Fields<'a>(&'a [u8]);

// === impl Record ===

impl Record {
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    pub(crate) fn hash(&self) -> ContentHash {
        self.hash
    }

    pub(crate) fn ttl(&self) -> Ttl {
        self.ttl
    }

    pub(crate) fn ttl_ms(&self) -> u64 {
        self.ttl.as_millis().into()
    }

    pub(crate) fn weight(&self) -> u16 {
        self.weight
    }

    pub(crate) fn status(&self) -> InstanceStatus {
        self.status
    }

    pub(crate) fn is_up(&self) -> bool {
        self.status == InstanceStatus::Up
    }

    /// Whether a balancer would call it.
    pub(crate) fn takes_calls(&self) -> bool {
        self.is_up() && self.weight > 0
    }

    pub(crate) fn address(&self) -> &[u8] {
        let mut fields = Fields(&self.packed);
        let (id, address) = (fields.text(), fields.text());
        if address.is_empty() { id } else { address }
    }

    /// Its address's host, and its zone.
    pub(crate) fn place(&self) -> (&[u8], &[u8]) {
        let mut fields = Fields(&self.packed);
        let [_id, _address, zone] = [(); 3].map(|()| fields.text());
        let address = self.address();
        let port = address.iter().rposition(|byte| *byte == b':');
        (&address[..port.unwrap_or(0)], zone)
    }

    pub(crate) fn worker(&self) -> Option<WorkerId<'_>> {
        let text = |bytes| str::from_utf8(bytes).ok();
        let id = Some(self.id()).filter(|id| id.contains(&b'#'))?;
        WorkerId::of(text(id)?, text(self.address())?, text(self.place().1)?)
    }

    /// As [`Instance::endpoint_id`].
    pub(crate) fn endpoint_id(&self) -> Cow<'_, str> {
        (self.worker()).map_or_else(|| String::from_utf8_lossy(self.id()), WorkerId::endpoint)
    }

    pub(crate) fn version(&self) -> &[u8] {
        let mut fields = Fields(&self.packed);
        let [_id, _address, _zone, version] = [(); 4].map(|()| fields.text());
        version
    }

    /// Appends its id and address, and its zone, version and metadata as `name=value`.
    pub(crate) fn write_searchable(&self, text: &mut String) {
        let mut fields = Fields(&self.packed);
        let [id, address, zone, version] = [(); 4].map(|()| fields.text());
        let own = [(&b"zone"[..], zone), (&b"version"[..], version)];
        let own = own.into_iter().filter(|(_, value)| !value.is_empty());
        let labels = own.chain(fields.labels());
        let labels = labels.flat_map(|(name, value)| [&b" "[..], name, &b"="[..], value]);
        for part in [id, &b" "[..], address].into_iter().chain(labels) {
            text.push_str(&String::from_utf8_lossy(part));
        }
    }

    /// The value of a metadata key.
    pub(crate) fn label(&self, key: &str) -> Option<&[u8]> {
        let mut fields = Fields(&self.packed);
        let [_id, _address, _zone, _version] = [(); 4].map(|()| fields.text());
        fields
            .labels()
            .find_map(|(name, value)| (name == key.as_bytes()).then_some(value))
    }

    /// As [`Instance::region`].
    pub(crate) fn region(&self) -> Option<&[u8]> {
        let in_id = origin::region_in_id(self.id())?;
        let region = self
            .label(ORIGIN_METADATA)?
            .strip_prefix(origin::REGION.as_bytes());
        region.filter(|region| *region == in_id)
    }

    pub(crate) fn passes(&self, selector: &Selector) -> bool {
        let mut fields = Fields(&self.packed);
        let [_id, _address, zone, version] = [(); 4].map(|()| fields.text());
        selector.admits(zone, version, |key, value| {
            let mut labels = Fields(fields.0).labels();
            labels.any(|label| label == (key.as_bytes(), value.as_bytes()))
                || ((key, value) == (ORIGIN_METADATA, origin::LOCAL) && self.region().is_none())
        })
    }

    /// The group that a policy's subsets, lanes and zones put it in.
    pub(crate) fn stratum(&self, policy: &Policy) -> u64 {
        let mut fields = Fields(&self.packed);
        let [_id, _address, zone, version] = [(); 4].map(|()| fields.text());
        router::stratum(policy, zone, version, |key| {
            let mut labels = Fields(fields.0).labels();
            labels.find_map(|(name, value)| (name == key.as_bytes()).then_some(value))
        })
    }

    /// As it is shown with an operator's weight.
    pub(crate) fn weighing(&self, weight: u16) -> Self {
        Draft::new(Instance {
            weight,
            ..self.to_instance()
        })
        .into_record(self.revision)
    }

    /// Bytes of its texts: what the size limit of a service counts.
    pub(crate) fn size(&self) -> usize {
        self.packed.len()
    }

    pub(crate) fn id(&self) -> &[u8] {
        packed_id(&self.packed)
    }

    /// For another node, which keeps it in the same form: nothing is unpacked, checked or hashed again.
    pub(crate) fn to_peer(&self) -> v1::RegistryInstance {
        v1::RegistryInstance {
            packed: self.packed.to_vec(),
            revision: self.revision,
            hash: self.hash.value(),
            ttl_ms: self.ttl.as_millis(),
            weight: self.weight.into(),
            status: v1::InstanceStatus::from(self.status).into(),
            ..Default::default()
        }
    }

    pub(crate) fn from_peer(wire: v1::RegistryInstance) -> Result<Self, Error> {
        Ok(Self {
            revision: wire.revision,
            hash: ContentHash::from_value(wire.hash),
            ttl: Ttl::from_millis(wire.ttl_ms)?,
            weight: u16::try_from(wire.weight).unwrap_or(u16::MAX),
            status: convert::status(wire.status)?,
            packed: wire.packed.into(),
        })
    }

    /// Whether a record from an edge is what a valid registration would have made.
    pub(crate) fn is_genuine(wire: &v1::RegistryInstance) -> bool {
        let remade = Self::from_peer(wire.clone())
            .and_then(|record| convert::instance(Some(record.to_wire())))
            .map(|instance| Draft::new(instance).into_record(wire.revision));
        remade.is_ok_and(|record| {
            record.region().is_none()
                && *record.packed == *wire.packed
                && record.hash.value() == wire.hash
        })
    }

    /// The instance, to be changed and registered again.
    pub(crate) fn to_instance(&self) -> Instance {
        let wire = self.to_wire();
        Instance {
            id: wire.id,
            address: wire.address,
            weight: self.weight,
            zone: wire.zone,
            version: wire.version,
            metadata: wire.metadata,
            status: self.status,
            ttl: self.ttl,
            revision: self.revision,
        }
    }

    /// The instance as it is sent.
    pub(crate) fn to_wire(&self) -> v1::Instance {
        let mut fields = Fields(&self.packed);
        let id = fields.string();
        let address = match fields.string() {
            address if address.is_empty() => id.clone(),
            address => address,
        };
        v1::Instance {
            address,
            id,
            weight: u32::from(self.weight),
            zone: fields.string(),
            version: fields.string(),
            metadata: fields.map(),
            status: v1::InstanceStatus::from(self.status) as i32,
            ttl_ms: self.ttl.as_millis(),
            revision: self.revision,
        }
    }
}

// === impl Draft ===

impl Draft {
    /// Packs a validated instance.
    pub(crate) fn new(instance: Instance) -> Self {
        let packed = pack(&instance);
        Self {
            instance,
            resumes: None,
            packed,
        }
    }

    pub(crate) fn id(&self) -> &str {
        &self.instance.id
    }

    pub(crate) fn size(&self) -> usize {
        self.packed.len()
    }

    pub(crate) fn is_copy(&self) -> bool {
        self.instance.region().is_some()
    }

    /// Whether it says the same as a record, apart from the revision.
    pub(crate) fn same_content(&self, record: &Record) -> bool {
        self.packed == record.packed
            && self.instance.weight == record.weight
            && self.instance.status == record.status
            && self.instance.ttl == record.ttl
    }

    pub(crate) fn into_record(mut self, revision: u64) -> Record {
        self.instance.revision = revision;
        Record {
            revision,
            hash: ContentHash::of([&self.instance]),
            ttl: self.instance.ttl,
            weight: self.instance.weight,
            status: self.instance.status,
            packed: self.packed,
        }
    }
}

// === impl ById ===

impl Borrow<[u8]> for ById {
    fn borrow(&self) -> &[u8] {
        self.0.id()
    }
}

impl PartialEq for ById {
    fn eq(&self, other: &Self) -> bool {
        self.0.id() == other.0.id()
    }
}

impl Eq for ById {}

impl Hash for ById {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.id().hash(state);
    }
}

/// The id among a record's texts.
pub(crate) fn packed_id(packed: &[u8]) -> &[u8] {
    Fields(packed).text()
}

fn pack(instance: &Instance) -> Box<[u8]> {
    let address = if instance.address == instance.id {
        ""
    } else {
        &instance.address
    };
    let own = [&*instance.id, address, &*instance.zone, &*instance.version];
    let texts = || {
        let labels = instance.metadata.iter();
        own.into_iter()
            .chain(labels.flat_map(|(key, value)| [&**key, &**value]))
    };
    let size = texts().map(|text| text.len() + encoded_len_varint(text.len() as u64));
    let mut packed = Vec::with_capacity(size.sum());
    for text in texts() {
        encode_varint(text.len() as u64, &mut packed);
        packed.extend_from_slice(text.as_bytes());
    }
    packed.into_boxed_slice()
}

// === impl Fields ===

impl<'a> Fields<'a> {
    /// The next text; empty at the end, which only the metadata reaches. Any bytes read as something.
    fn text(&mut self) -> &'a [u8] {
        let mut length = 0;
        let mut shift = 0;
        while let Some((&byte, rest)) = self.0.split_first() {
            self.0 = rest;
            length |= usize::from(byte & 0x7f) << shift;
            shift += 7;
            if byte < 0x80 || shift > 21 {
                break;
            }
        }
        let (text, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        text
    }

    /// The remaining fields, as keys with values.
    fn labels(mut self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        std::iter::from_fn(move || (!self.0.is_empty()).then(|| (self.text(), self.text())))
    }

    fn string(&mut self) -> String {
        // Packed from a `String`, so nothing is ever replaced.
        String::from_utf8_lossy(self.text()).into_owned()
    }

    fn map(&mut self) -> BTreeMap<String, String> {
        let mut map = BTreeMap::new();
        while !self.0.is_empty() {
            map.insert(self.string(), self.string());
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn instance() -> impl Strategy<Value = Instance> {
        let text = "\\PC{0,20}";
        (
            ("\\PC{1,200}", "[a-z]{1,9}:[1-9]", text, text),
            proptest::collection::btree_map("\\PC{1,9}", "\\PC{0,300}", 0..5),
            (any::<u16>(), 1_000u32..60_000, 1usize..5),
        )
            .prop_map(
                |((id, address, zone, version), metadata, (weight, ttl, status))| Instance {
                    id,
                    weight,
                    zone,
                    version,
                    metadata,
                    status: ["up", "starting", "draining", "down"]
                        .map(|name| InstanceStatus::from_name(name).unwrap())[status - 1],
                    ttl: Ttl::from_millis(ttl).unwrap(),
                    ..Instance::new(address)
                },
            )
    }

    proptest! {
        #[test]
        fn what_is_packed_comes_out_again(instance in instance(), revision: u64) {
            let draft = Draft::new(instance.clone());
            prop_assert_eq!(draft.packed.len(), draft.size());
            let record = draft.into_record(revision);
            let expected = Instance { revision, ..instance };
            prop_assert_eq!(record.id(), expected.id.as_bytes());
            prop_assert_eq!(record.hash(), ContentHash::of([&expected]));
            prop_assert_eq!(&record.to_wire(), &v1::Instance::from(&expected));
            prop_assert_eq!(&record.to_instance(), &expected);
        }

        #[test]
        fn content_is_the_same_exactly_when_the_instances_say_the_same(
            a in instance(),
            b in instance(),
            mix in proptest::array::uniform8(any::<bool>()),
        ) {
            let mut c = a.clone();
            if mix[0] { c.id = b.id; }
            if mix[1] { c.address = b.address; }
            if mix[2] { c.weight = b.weight; }
            if mix[3] { c.zone = b.zone; }
            if mix[4] { c.version = b.version; }
            if mix[5] { c.metadata = b.metadata; }
            if mix[6] { c.status = b.status; }
            if mix[7] { c.ttl = b.ttl; }
            let record = Draft::new(a.clone()).into_record(1);
            prop_assert_eq!(Draft::new(c.clone()).same_content(&record), c.same_content(&a));
        }
    }

    #[test]
    fn an_address_that_is_the_id_is_held_once() {
        let draft = Draft::new(Instance::new("10.0.0.1:8080"));
        assert_eq!(draft.size(), "10.0.0.1:8080".len() + 4);
        assert_eq!(draft.into_record(1).to_wire().address, "10.0.0.1:8080");
    }
}
