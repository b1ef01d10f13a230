//! The bytes of a cached configuration.
//!
//! The header is that of [`cache_file`], with the magic `QUORCNFG`, a hash of the file's name in place of the epoch, and
//! the time of the last confirmation as the write time. The payload is an `etcdserverpb.RangeResponse` whose `kvs` have a
//! key without the prefix, a value and a `mod_revision`. `more` is set by
//! the releases that know profiles, and ignored by the others.

use bytes::Bytes;
use prost::Message;
use quorate_proto::etcdserverpb::RangeResponse;
use quorate_proto::mvccpb::KeyValue;
use xxhash_rust::xxh3::xxh3_64;

use super::cache_file::{self, Header, Unusable};
use crate::engine::config::{ConfigSnapshot, ConfigValue, Record};
use crate::kv::unsigned;

const MAGIC: &[u8; 8] = b"QUORCNFG";

pub(crate) fn encode(name: &str, record: &Record) -> Vec<u8> {
    let kvs = record.snapshot.iter().map(|value| KeyValue {
        key: Bytes::copy_from_slice(value.key().as_bytes()),
        value: Bytes::copy_from_slice(value.bytes()),
        mod_revision: value.mod_revision(),
        ..KeyValue::default()
    });
    let payload = RangeResponse {
        kvs: kvs.collect(),
        more: true,
        ..RangeResponse::default()
    };
    let header = Header {
        cluster: record.cluster,
        epoch: xxh3_64(name.as_bytes()),
        revision: unsigned(record.snapshot.revision()),
        written_at: record.confirmed_at,
    };
    cache_file::seal(MAGIC, &header, &payload.encode_to_vec())
}

pub(crate) fn predates_profiles(bytes: &[u8]) -> bool {
    let payload =
        cache_file::unseal(MAGIC, bytes).map(|(_, payload)| RangeResponse::decode(payload));
    matches!(payload, Ok(Ok(RangeResponse { more: false, .. })))
}

/// Reads what [`encode`] returned for the same name.
pub(crate) fn decode(name: &str, bytes: &[u8]) -> Result<Record, Unusable> {
    let (header, payload) = cache_file::unseal(MAGIC, bytes)?;
    let read = || {
        let kvs = RangeResponse::decode(payload).ok()?.kvs;
        let values = kvs.iter().map(|kv| {
            let key = str::from_utf8(&kv.key).ok()?;
            Some(ConfigValue::new(key, &kv.value, kv.mod_revision))
        });
        let revision = header.revision.try_into().ok()?;
        Some(Record {
            snapshot: ConfigSnapshot::new(revision, values.collect::<Option<_>>()?),
            cluster: header.cluster,
            confirmed_at: header.written_at,
        })
    };
    let is_ours = header.epoch == xxh3_64(name.as_bytes());
    is_ours.then(read).flatten().ok_or(Unusable::Payload)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;
    use crate::Client;
    use crate::builder::Options;
    use crate::driver::disk::Disk;
    use crate::security::{Authentication, Password};

    fn options(endpoints: &[&str], user: &str) -> Options {
        let mut options = Client::builder().endpoints(endpoints.to_vec()).options;
        options.authentication = Authentication::Password(user.into(), Password::Given("x".into()));
        options
    }

    #[test]
    fn a_file_of_format_1_is_found_and_read() {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/stored/config-cache");
        let mut options = options(&["db2:2379", "db1:2379"], "shop");
        options.cache_dir = Some(stored.join("format-1"));
        let disk = Disk::of(&options).unwrap();
        let file = disk.names.config("shop/config/", false, true);
        let (record, name) = (disk.load_config(&file).unwrap(), &file.own);
        let values = (record.snapshot.iter()).map(|v| (v.key(), v.bytes(), v.mod_revision()));
        assert_eq!(
            values.collect::<Vec<_>>(),
            [("db/host", &b"db1"[..], 40), ("größe", b"\0\xff", 41)]
        );
        assert_eq!((record.cluster, record.snapshot.revision()), (7, 42));
        let confirmed_at = UNIX_EPOCH + Duration::from_millis(1_700_000_000_123);
        assert_eq!(record.confirmed_at, confirmed_at);
        assert!(
            disk.load_without_profiles(&file).is_some()
                && !predates_profiles(&encode(name, &record))
        );
        let renamed = decode("other.config", &encode(name, &record));
        assert_eq!(renamed.unwrap_err(), Unusable::Payload);
    }
}
