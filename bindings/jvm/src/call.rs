//! The description of one call, as `CallBytes.java` encodes it: fields of a tag byte, a big-endian 32-bit length and
//! that many bytes.

use quorate::exchange::OwnedCall;
use quorate::{Call, Error, PickOptions};

use crate::error::invalid;

#[derive(Default)]
pub(crate) struct Description<'a> {
    pub(crate) service: &'a str,
    call: Call<'a>,
    labels: Vec<(&'a str, &'a str)>,
    headers: Vec<(&'a str, &'a str)>,
    exclude: Vec<&'a str>,
    hash: Option<u64>,
}

impl<'a> Description<'a> {
    pub(crate) fn decode(mut bytes: &'a [u8]) -> Result<Self, Error> {
        let malformed = || invalid("the description of the call is malformed");
        let mut decoded = Self::default();
        let mut name = "";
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
                5 => name = text()?,
                6 => decoded.labels.push((name, text()?)),
                7 => decoded.exclude.push(text()?),
                8 => decoded.hash = PickOptions::sticky(field).hash,
                9 => {
                    let hash = field.try_into().map_err(|_| malformed())?;
                    decoded.hash = Some(u64::from_be_bytes(hash));
                }
                10 => decoded.headers.push((name, text()?)),
                11 => decoded.call = decoded.call.verified(true),
                _ => return Err(malformed()),
            }
        }
        Ok(decoded)
    }

    pub(crate) fn call(&self) -> Call<'_> {
        self.call.labels(&self.labels).headers(&self.headers)
    }

    /// The attributes of an outgoing call.
    pub(crate) fn owned(&self) -> OwnedCall {
        let text = |text: Option<&str>| text.unwrap_or_default().to_owned();
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        OwnedCall {
            method: text(self.call.get_method()),
            path: text(self.call.get_path()),
            baggage: text(self.call.get_baggage()),
            labels: self.labels.iter().map(pair).collect(),
            headers: self.headers.iter().map(pair).collect(),
            ..OwnedCall::default()
        }
    }

    pub(crate) fn options(&self) -> PickOptions<'_> {
        PickOptions {
            hash: self.hash,
            exclude_ids: &self.exclude,
        }
    }
}
