//! The credentials in the headers of an HTTP request: the login cookie, and Basic authentication.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, HeaderValue, header};

pub const COOKIE: &str = "quorate_token";

/// The token in a request's cookie.
pub fn cookie(headers: &HeaderMap) -> Option<HeaderValue> {
    crate::caller::cookie(headers, COOKIE)
}

/// The user and the password of Basic authentication.
pub fn basic(headers: &HeaderMap) -> Option<(String, String)> {
    let given = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = given.split_once(' ')?;
    let pair = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = pair.split_once(':')?;
    let is_basic = scheme.eq_ignore_ascii_case("basic");
    is_basic.then(|| (user.to_owned(), password.to_owned()))
}
