//! Distinguished names: the common name, and constraints on a subject (RFC 5280, sections 4.2.1.10 and 7.1).

use super::reader::{OID, Reader, SEQUENCE, SET};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The relative names in order, each with its sorted attributes. Case and repeated spaces are folded.
pub(super) type Directory<'a> = Vec<Vec<(&'a [u8], String)>>;

/// `None` if any attribute is malformed.
pub(super) fn parse(name: &[u8]) -> Option<Directory<'_>> {
    let mut sets = attributes(name, |mut attribute| {
        let (kind, text) = (attribute.oid()?, attribute.text()?.to_lowercase());
        Some((kind, text.split_whitespace().collect::<Vec<_>>().join(" ")))
    })?;
    sets.iter_mut().for_each(|set| set.sort());
    Some(sets)
}

/// The last one, also if its string type does not allow its characters, as with `_` in a PrintableString.
pub(super) fn common_name(name: &[u8]) -> Option<String> {
    let sets = attributes(name, |mut attribute| {
        Some((attribute.read(OID)?, attribute))
    })?;
    let (_, mut value) = sets
        .into_iter()
        .flatten()
        .rfind(|(kind, _)| *kind == COMMON_NAME)?;
    match { value }.any()? {
        (0x12 | 0x13 | 0x16, bytes) => String::from_utf8(bytes.to_vec()).ok(),
        _ => value.text(),
    }
}

/// A name or a constraint that is malformed, and so `None`, never widens what is allowed.
pub(super) fn is_allowed(
    name: &[u8],
    permitted: &[Option<Directory<'_>>],
    excluded: &[Option<Directory<'_>>],
) -> bool {
    if permitted.is_empty() && excluded.is_empty() {
        return true;
    }
    let Some(name) = parse(name) else {
        return false;
    };
    let covers = |base: &Option<Directory<'_>>| base.as_ref().map(|base| name.starts_with(base));
    let is_permitted =
        permitted.is_empty() || permitted.iter().any(|base| covers(base) == Some(true));
    name.is_empty() || is_permitted && excluded.iter().all(|base| covers(base) == Some(false))
}

fn attributes<'a, T>(
    name: &'a [u8],
    read: impl Fn(Reader<'a>) -> Option<T>,
) -> Option<Vec<Vec<T>>> {
    let sets = Reader(name).enter(SEQUENCE)?;
    sets.all(|sets| sets.enter(SET)?.all(|set| read(set.enter(SEQUENCE)?)))
}
