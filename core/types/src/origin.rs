//! The marks on an instance that a link has copied from another region, or a bridge from another registry.
//!
//! A copy names its origin in its metadata, and at the end of its id, because private addresses repeat. Nothing with
//! an origin is copied again, so copies cannot loop.

use xxhash_rust::xxh3::xxh3_64;

use crate::instance::{MAX_ID, MAX_METADATA_BYTES, MAX_METADATA_ENTRIES};
use crate::{Error, Instance};

/// The metadata key of a copy's origin: [`REGION`] or [`BRIDGE`], and a name.
pub const ORIGIN_METADATA: &str = "quorate.origin";
/// The start of the origin of a link's copy.
pub const REGION: &str = "region:";
/// The start of the origin of a bridge's copy.
pub const BRIDGE: &str = "bridge:";
/// In a selector, the origin of every instance that is not from another region.
pub const LOCAL: &str = "local";
/// Present on a copy whose link is broken.
pub const STALE_METADATA: &str = "quorate.stale";
/// Present on a copy whose region is drained.
pub const DRAINED_METADATA: &str = "quorate.drained";
/// The rank of an instance that takes calls only if none of a lower rank can. Servers list it as `starting`, so that
/// programs which choose from the list themselves leave it out.
pub const STANDBY_METADATA: &str = "quorate.standby";
/// The metadata key that has the name of a leader's election.
pub const ELECTION_METADATA: &str = "quorate.leader.election";

const MAX_NAME: usize = 63;
/// For the marks that a copy gets later.
const SPARE_ENTRIES: usize = 3;
const SPARE_BYTES: usize = 64;

/// The name of a region or a bridge, in lower case. It is a DNS label.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`](crate::ErrorCode), which calls it `what`.
pub fn name(what: &str, text: &str) -> Result<String, Error> {
    let name = crate::input::trim(text).to_ascii_lowercase();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if (1..=MAX_NAME).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name);
    }
    let why = format!(
        "invalid {what} name: use 1 to {MAX_NAME} ASCII letters, digits, '-' and '_', such as eu-west"
    );
    Err(Error::invalid(why))
}

/// The id of the copy of the instance `id`. The end of a long one is replaced with a hash.
#[must_use]
pub fn copy_id(id: &str, origin: &str) -> String {
    let room = MAX_ID - 1 - origin.len();
    if id.len() <= room {
        return format!("{id}@{origin}");
    }
    let end = (0..=room - 16).rfind(|end| id.is_char_boundary(*end));
    let start = &id[..end.unwrap_or(0)];
    format!("{start}{:016x}@{origin}", xxh3_64(id.as_bytes()))
}

/// The selector of one origin's instances, as they are without failover.
#[must_use]
pub fn selector(origin: &str) -> String {
    format!("metadata.{ORIGIN_METADATA}={origin}")
}

/// The region at the end of an id.
#[must_use]
pub fn region_in_id(id: &[u8]) -> Option<&[u8]> {
    let at = id.iter().rposition(|byte| *byte == b'@')?;
    id[at + 1..].strip_prefix(REGION.as_bytes())
}

impl Instance {
    /// The origin, if this is a copy.
    #[must_use]
    pub fn origin(&self) -> Option<&str> {
        self.metadata.get(ORIGIN_METADATA).map(String::as_str)
    }

    /// The home region, if this is a copy from another one.
    #[must_use]
    pub fn region(&self) -> Option<&str> {
        let in_id = region_in_id(self.id.as_bytes())?;
        let region = self.origin()?.strip_prefix(REGION)?;
        (region.as_bytes() == in_id).then_some(region)
    }

    /// This instance as a copy from `origin`.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) if it is a copy already, or its metadata has no room for the marks.
    #[doc(hidden)]
    pub fn into_copy(mut self, origin: &str) -> Result<Self, Error> {
        if self.origin().is_some() {
            return Err(Error::invalid(format!(
                "instance {} is a copy already",
                self.id
            )));
        }
        // The tokens of different clusters do not compare, so a remote leader must not hide a local one.
        if let Some(election) = self.metadata.get_mut(ELECTION_METADATA) {
            *election = format!("{election}@{origin}");
        }
        self.metadata
            .insert(ORIGIN_METADATA.to_owned(), origin.to_owned());
        let bytes: usize = self.metadata.iter().map(|(k, v)| k.len() + v.len()).sum();
        if self.metadata.len() + SPARE_ENTRIES > MAX_METADATA_ENTRIES
            || bytes + SPARE_BYTES > MAX_METADATA_BYTES
        {
            return Err(Error::invalid(format!(
                "the metadata of instance {} has no room for the marks of a copy; shorten it",
                self.id
            )));
        }
        self.id = copy_id(&self.id, origin);
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_its_region_and_is_not_copied_again() {
        let copy = Instance::new("10.0.0.1:80").into_copy("region:eu").unwrap();
        assert_eq!(
            (&*copy.id, copy.region()),
            ("10.0.0.1:80@region:eu", Some("eu"))
        );
        assert!(copy.into_copy("bridge:old").is_err());
        let bridged = Instance::new("10.0.0.1:80").into_copy("bridge:old");
        assert_eq!(bridged.unwrap().region(), None);
    }

    #[test]
    fn long_ids_stay_distinct_and_within_the_limit() {
        let [a, b] = ["a", "b"].map(|end| copy_id(&("é".repeat(127) + end), "region:eu"));
        assert!(a != b && a.len() <= MAX_ID);
        assert_eq!(region_in_id(a.as_bytes()), Some(&b"eu"[..]));
    }
}
