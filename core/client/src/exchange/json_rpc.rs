//! JSON-RPC over HTTP, where every call has the same path, and an error has the status 200.

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The label with a call's method, for routes. Statistics show it as the route of a call that matches none.
pub const LABEL: &str = "rpc.method";
/// An adapter inspects no larger response.
pub const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// The method of a batch with several methods. JSON-RPC reserves the prefix.
const MIXED_BATCH: &str = "rpc.batch";

#[derive(Deserialize)]
struct Request {
    method: String,
}

#[derive(Deserialize)]
struct Response {
    error: ErrorObject,
}

#[derive(Deserialize)]
struct ErrorObject {
    code: i64,
}

/// The method of a request or batch; `None` if the body is neither.
#[must_use]
pub fn method(body: &[u8]) -> Option<String> {
    let methods = messages::<Request>(body).into_iter().map(|one| one.method);
    methods.reduce(|one, next| if one == next { one } else { MIXED_BATCH.into() })
}

/// Whether a response, or each one of a batch, is an internal error or a server error. Other codes are the caller's
/// fault or the application's result.
#[must_use]
pub fn is_failure(body: &[u8]) -> bool {
    let all = messages::<Response>(body);
    !all.is_empty() && (all.iter()).all(|one| matches!(one.error.code, -32603 | -32099..=-32000))
}

/// Empty unless the body is a `T` or a list of them.
fn messages<T: DeserializeOwned>(body: &[u8]) -> Vec<T> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    match body.trim_ascii_start().first() {
        Some(b'[') => serde_json::from_slice(body).unwrap_or_default(),
        _ => Vec::from_iter(serde_json::from_slice(body).ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_or_a_batch_has_one_method() {
        for (body, expected) in [
            (r#"{"params": {"method": "x"}, "method": "a"}"#, Some("a")),
            (
                "\u{feff} [{\"method\": \"a\"}, {\"method\": \"a\"}]",
                Some("a"),
            ),
            (r#"[{"method": "a"}, {"method": "b"}]"#, Some("rpc.batch")),
            (r#"{"method": 1}"#, None),
            ("[]", None),
            ("method=a", None),
        ] {
            assert_eq!(method(body.as_bytes()).as_deref(), expected, "{body}");
        }
    }

    #[test]
    fn only_an_error_of_the_server_is_a_failure() {
        for (body, expected) in [
            (r#"{"error": {"code": -32603}}"#, true),
            (
                r#"[{"error": {"code": -32000}}, {"error": {"code": -32099}}]"#,
                true,
            ),
            (r#"[{"error": {"code": -32000}}, {"result": 1}]"#, false),
            (r#"{"error": {"code": -32602}}"#, false),
            (r#"{"error": {"code": 3}}"#, false),
            (
                r#"{"error": null, "result": {"error": {"code": -32603}}}"#,
                false,
            ),
            ("[]", false),
            ("", false),
        ] {
            assert_eq!(is_failure(body.as_bytes()), expected, "{body}");
        }
    }
}
