//! Reads the JSON forms of integers, strings and bytes.

use std::borrow::Cow;

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_allow_trailing_bits(true)
    .with_decode_padding_mode(DecodePaddingMode::Indifferent);
static BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, LENIENT);
static BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, LENIENT);

/// The content of a valid JSON value, if it is a string.
pub(crate) fn string(json: &str) -> Option<Cow<'_, str>> {
    let content = json.strip_prefix('"')?.strip_suffix('"')?;
    if content.contains('\\') {
        serde_json::from_str(json).map(Cow::Owned).ok()
    } else {
        Some(Cow::Borrowed(content))
    }
}

/// A whole number, bare or in a string. `1.5e3` is one. It never passes through a float, which would round a lease ID.
pub(crate) fn integer<T: TryFrom<i128>>(json: &str) -> Option<T> {
    let text = string(json).unwrap_or(Cow::Borrowed(json));
    let value = text.parse().ok().or_else(|| scientific(&text))?;
    T::try_from(value).ok()
}

fn scientific(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if !whole.ends_with(|last: char| last.is_ascii_digit()) {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = [whole, fraction].concat().parse().ok()?;
    let exponent: i32 = exponent.parse().ok()?;
    let exponent = exponent.checked_sub(fraction.len().try_into().ok()?)?;
    let scale = 10_i128.checked_pow(exponent.unsigned_abs())?;
    if exponent >= 0 {
        digits.checked_mul(scale)
    } else {
        (digits % scale == 0).then(|| digits / scale)
    }
}

/// Appends the bytes of a base64 string: either alphabet, padded or not, with or without line breaks.
pub(crate) fn bytes(json: &str, output: &mut Vec<u8>) -> Option<()> {
    let (text, start) = (string(json)?, output.len());
    if BASE64.decode_vec(&*text, output).is_ok() {
        return Some(());
    }
    let text = text.replace(['\r', '\n'], "");
    [&BASE64, &BASE64_URL].into_iter().find_map(|engine| {
        output.truncate(start);
        engine.decode_vec(&text, output).ok()
    })
}
