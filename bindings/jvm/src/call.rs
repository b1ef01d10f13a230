//! The description of one call, as `CallBytes.java` encodes it: fields of a tag byte, a big-endian 32-bit length and
//! that many bytes.

use quorate::{Call, Error, PickOptions};

use crate::error::invalid;

#[derive(Default)]
pub(crate) struct Description<'a> {
    pub(crate) service: &'a str,
    call: Call<'a>,
    labels: Vec<(&'a str, &'a str)>,
    exclude: Vec<&'a str>,
    hash: Option<u64>,
}

impl<'a> Description<'a> {
    pub(crate) fn decode(mut bytes: &'a [u8]) -> Result<Self, Error> {
        let malformed = || invalid("the description of the call is malformed");
        let mut decoded = Self::default();
        let mut label = "";
        while let Some((tag, rest)) = bytes.split_first() {
            let (length, rest) = rest.split_first_chunk().ok_or_else(malformed)?;
            let length = u32::from_be_bytes(*length) as usize;
            let (field, rest) = rest.split_at_checked(length).ok_or_else(malformed)?;
            bytes = rest;
            let text = || str::from_utf8(field).map_err(|_| malformed());
            match tag {
                0 => decoded.service = text()?,
                1 => decoded.call = decoded.call.method(text()?),
                2 => decoded.call = decoded.call.path(text()?),
                3 => decoded.call = decoded.call.baggage(text()?),
                4 => decoded.call = decoded.call.caller(text()?),
                5 => label = text()?,
                6 => decoded.labels.push((label, text()?)),
                7 => decoded.exclude.push(text()?),
                8 => decoded.hash = PickOptions::sticky(field).hash,
                9 => {
                    let hash = field.try_into().map_err(|_| malformed())?;
                    decoded.hash = Some(u64::from_be_bytes(hash));
                }
                _ => return Err(malformed()),
            }
        }
        Ok(decoded)
    }

    pub(crate) fn call(&self) -> Call<'_> {
        self.call.labels(&self.labels)
    }

    pub(crate) fn options(&self) -> PickOptions<'_> {
        PickOptions {
            hash: self.hash,
            exclude_ids: &self.exclude,
        }
    }
}
