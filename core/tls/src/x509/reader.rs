//! Walks through DER without copying it, so that signed bytes and names are compared as they were written.
//!
//! The `der` crate decodes lengths and dates. Its types for whole elements reject some that Go accepts, such as a time
//! with an offset, `*` in a PrintableString, or a tag that it does not know.

use der::{DateTime, Decode as _, Length};

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;
/// With a number added: the tag of an implicit primitive field, and of an explicit or constructed one.
pub(crate) const PRIMITIVE: u8 = 0x80;
pub(crate) const CONSTRUCTED: u8 = 0xa0;
/// A whole NULL element.
pub(crate) const NULL: &[u8] = &[0x05, 0x00];

/// The elements that are still to be read. Every method returns `None` for anything but what it expects.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    /// The tag and the contents of the next element.
    pub(crate) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        // A tag number of 31 would continue in the next bytes.
        let (tag, rest) = self.0.split_first().filter(|(tag, _)| *tag & 31 != 31)?;
        let (length, rest) = Length::from_der_partial(rest).ok()?;
        let (contents, rest) = rest.split_at_checked(length.try_into().ok()?)?;
        self.0 = rest;
        Some((*tag, contents))
    }

    pub(crate) fn is_at(self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// The contents of the next element.
    pub(crate) fn read(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (found, contents) = self.any()?;
        (found == tag).then_some(contents)
    }

    pub(crate) fn enter(&mut self, tag: u8) -> Option<Self> {
        self.read(tag).map(Self)
    }

    /// The next element with its header.
    pub(crate) fn whole(&mut self, tag: u8) -> Option<&'a [u8]> {
        let before = self.0;
        self.read(tag)?;
        Some(&before[..before.len() - self.0.len()])
    }

    /// `Some(None)` if the next element has another tag.
    pub(crate) fn optional(&mut self, tag: u8) -> Option<Option<&'a [u8]>> {
        match self.is_at(tag) {
            true => self.read(tag).map(Some),
            false => Some(None),
        }
    }

    /// Calls `item`, which must read something, until the end.
    pub(crate) fn all<T>(mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        std::iter::from_fn(|| (!self.0.is_empty()).then(|| item(&mut self))).collect()
    }

    /// A BOOLEAN that is false by default.
    pub(crate) fn flag(&mut self) -> Option<bool> {
        match self.optional(BOOLEAN)? {
            None | Some([0]) => Some(false),
            Some([0xff]) => Some(true),
            Some(_) => None,
        }
    }

    /// The bytes of a BIT STRING, and whether all their bits are used.
    pub(crate) fn bits(&mut self) -> Option<(&'a [u8], bool)> {
        let (unused, bytes) = self.read(BIT_STRING)?.split_first()?;
        let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
        (u32::from(*unused) <= zeros).then_some((bytes, *unused == 0))
    }

    /// An OBJECT IDENTIFIER whose numbers have at most 31 bits.
    pub(crate) fn oid(&mut self) -> Option<&'a [u8]> {
        let id = self.read(OID).filter(|id| is_oid(id))?;
        let fits = |number: &[u8]| number.len() < 5 || (number.len() == 5 && number[0] < 0x88);
        let mut numbers = id.split_inclusive(|byte| *byte < 0x80);
        numbers.all(fits).then_some(id)
    }

    /// From the contents of an AlgorithmIdentifier: the OID, and any element of parameters.
    pub(crate) fn algorithm(mut self) -> Option<(&'a [u8], Self)> {
        let id = self.oid()?;
        match self.0.first() {
            Some(tag) => Some((id, Self(self.whole(*tag)?))),
            None => Some((id, self)),
        }
    }

    /// An INTEGER that is not negative, without leading zeros.
    pub(crate) fn unsigned(&mut self) -> Option<&'a [u8]> {
        unsigned(self.read(INTEGER)?)
    }

    /// An optional INTEGER of at most 64 bits; `Some(None)` also if it is negative.
    pub(crate) fn count(&mut self, tag: u8) -> Option<Option<usize>> {
        let shift = |sum: usize, byte: &u8| sum.saturating_mul(256).saturating_add((*byte).into());
        match self.optional(tag)? {
            Some(contents) if contents.len() > 8 => None,
            Some([0xff, 0x80..=0xff, ..]) => None,
            None | Some([0x80..=0xff, ..]) => Some(None),
            Some(contents) => Some(Some(unsigned(contents)?.iter().fold(0, shift))),
        }
    }

    /// A UTCTime or GeneralizedTime, in Unix seconds; 0 for an earlier one.
    pub(crate) fn time(&mut self) -> Option<u64> {
        let two = |digits: &[u8]| match *digits {
            [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some((tens - b'0') * 10 + (ones - b'0')),
            _ => None,
        };
        let (tag, text) = self.any()?;
        let (digits, zone) = text.split_at(text.iter().position(|byte| !byte.is_ascii_digit())?);
        let mut fields = digits.chunks(2).map(two).collect::<Option<Vec<u8>>>()?;
        if tag == 0x17 {
            fields.insert(0, if *fields.first()? < 50 { 20 } else { 19 });
            // Its seconds are optional.
            fields.extend((fields.len() == 6).then_some(0));
        }
        let (0x17 | 0x18, &[century, year, month, day, hour, minute, second]) = (tag, &fields[..])
        else {
            return None;
        };
        let offset = match zone {
            b"Z" => 0,
            [sign @ (b'+' | b'-'), rest @ ..] => {
                let (hours, minutes) = rest.split_at_checked(2)?;
                let (hours @ 0..=24, minutes @ 0..60) = (two(hours)?, two(minutes)?) else {
                    return None;
                };
                let seconds = i64::from(hours) * 3_600 + i64::from(minutes) * 60;
                if seconds == 0 {
                    return None;
                }
                if *sign == b'+' { -seconds } else { seconds }
            }
            _ => return None,
        };
        let year = u16::from(century) * 100 + u16::from(year);
        if year < 1970 {
            // The calendar repeats every 400 years.
            let later = DateTime::new(year + 2_000, month, day, hour, minute, second);
            return later.ok().map(|_| 0);
        }
        let time = DateTime::new(year, month, day, hour, minute, second).ok()?;
        Some(time.unix_duration().as_secs().saturating_add_signed(offset))
    }

    /// One of the string types that Go reads in a name.
    pub(crate) fn text(&mut self) -> Option<String> {
        match self.any()? {
            // UTF8String.
            (0x0c, bytes) => String::from_utf8(bytes.to_vec()).ok(),
            // NumericString, PrintableString and IA5String.
            (tag @ (0x12 | 0x13 | 0x16), bytes) => {
                let is_allowed = |byte: &u8| match tag {
                    0x12 => byte.is_ascii_digit() || *byte == b' ',
                    0x13 => byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte),
                    _ => true,
                };
                let text = ascii(bytes).filter(|_| bytes.iter().all(is_allowed));
                text.map(str::to_owned)
            }
            // T61String, which is Latin-1 in practice.
            (0x14, bytes) => Some(bytes.iter().copied().map(char::from).collect()),
            // BMPString.
            (0x1e, bytes) => {
                let (units, []) = bytes
                    .strip_suffix(&[0, 0])
                    .unwrap_or(bytes)
                    .as_chunks::<2>()
                else {
                    return None;
                };
                let letter = |unit: &[u8; 2]| match u16::from_be_bytes(*unit) {
                    0xfdd0..=0xfdef | 0xfffe.. => None,
                    unit => char::from_u32(unit.into()),
                };
                units.iter().map(letter).collect()
            }
            _ => None,
        }
    }
}

/// The contents of an INTEGER without the sign; `None` if it is negative or padded.
pub(crate) fn unsigned(contents: &[u8]) -> Option<&[u8]> {
    match contents {
        [0, 0x80..=0xff, ..] => Some(&contents[1..]),
        [0] | [1..=0x7f, ..] => Some(contents),
        _ => None,
    }
}

/// Whether these are the contents of an OBJECT IDENTIFIER, with numbers of any size.
pub(crate) fn is_oid(contents: &[u8]) -> bool {
    let mut numbers = contents.split_inclusive(|byte| *byte < 0x80);
    contents.last().is_some_and(|last| *last < 0x80) && numbers.all(|number| number[0] != 0x80)
}

pub(crate) fn ascii(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| text.is_ascii())
}
