//! The bytes of a cached policy.
//!
//! The header is that of [`cache_file`], with the magic `QUORPLCY` and the policy's `changed_at_ms` in place of the epoch.
//! The payload is a `quorate.v1.ServicePolicy`.

use std::time::SystemTime;

use prost::Message;
use quorate_proto::v1;
use quorate_types::ServiceKey;

use super::cache_file::{self, Header, Unusable};

const MAGIC: &[u8; 8] = b"QUORPLCY";

pub(crate) fn encode(service: &ServiceKey, cluster: u64, mut policy: v1::ServicePolicy) -> Vec<u8> {
    policy.service = Some(service.into());
    let header = Header {
        cluster,
        epoch: policy.changed_at_ms,
        revision: policy.revision,
        written_at: SystemTime::now(),
    };
    cache_file::seal(MAGIC, &header, &policy.encode_to_vec())
}

/// The cluster and the policy that [`encode`] was given for the same service.
pub(crate) fn decode(
    service: &ServiceKey,
    bytes: &[u8],
) -> Result<(u64, v1::ServicePolicy), Unusable> {
    let (header, payload) = cache_file::unseal(MAGIC, bytes)?;
    match v1::ServicePolicy::decode(payload) {
        Ok(policy) if policy.service == Some(service.into()) => Ok((header.cluster, policy)),
        _ => Err(Unusable::Payload),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_only_as_the_policy_of_its_own_service() {
        let [shop, other] = ["shop", "other"].map(|name| ServiceKey::new("", name).unwrap());
        let policy = v1::ServicePolicy {
            service: Some((&shop).into()),
            revision: 3,
            changed_at_ms: 9,
            document: "{}".into(),
        };
        let bytes = encode(&shop, 7, policy.clone());
        assert_eq!(decode(&shop, &bytes), Ok((7, policy)));
        assert_eq!(decode(&other, &bytes), Err(Unusable::Payload));
        assert_eq!(cache_file::decode(&shop, &bytes), Err(Unusable::Foreign));
    }
}
