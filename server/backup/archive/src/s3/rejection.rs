//! Classifies the error responses of the storage and of STS. Pure.

use http::StatusCode;
use quorate_http::{Request, Response, is_transient};
use url::Url;

use crate::fault::{Fault, FaultKind};

/// The codes that ask for another attempt, whatever the status is.
const TRANSIENT: &str = "InternalError SlowDown ServiceUnavailable RequestTimeout IncompleteBody BadDigest \
    XAmzContentSHA256Mismatch OperationAborted Throttling IDPCommunicationError";
const EXPIRED: &str =
    "ExpiredToken TokenRefreshRequired InvalidToken InvalidTokenId InvalidAccessKeyId";
/// The error codes of Google, R2 and Alibaba for a file under retention. With Object Lock, a delete succeeds and keeps
/// the version.
const LOCKED: &str =
    "RetentionPolicyNotMet ObjectUnderActiveHold ObjectLockedByBucketPolicy FileImmutable";

pub(super) struct Rejection {
    status: StatusCode,
    /// Empty unless the body is an error document.
    pub(super) code: String,
    explanation: String,
    /// The bucket's region, if the response names it.
    pub(super) region: Option<String>,
}

impl Rejection {
    pub(super) fn of(response: &Response) -> Self {
        let text = String::from_utf8_lossy(&response.body);
        let document = roxmltree::Document::parse(text.trim()).ok();
        let field = |name: &str| {
            let mut nodes = document.as_ref()?.descendants();
            nodes.find(|node| node.tag_name().name() == name)?.text()
        };
        // The other fields repeat the signature and the token.
        let parts = Vec::from_iter(["Message", "Details"].into_iter().filter_map(field));
        let region = response
            .headers
            .get("x-amz-bucket-region")
            .and_then(|value| value.to_str().ok());
        Self {
            status: response.status,
            code: field("Code").unwrap_or_default().to_owned(),
            explanation: field("Code").map_or_else(|| text.to_string(), |_| parts.join(" ")),
            region: region.or(field("Region")).map(str::to_owned),
        }
    }

    fn is_any(&self, codes: &str) -> bool {
        codes.split(' ').any(|code| code == self.code)
    }

    pub(super) fn has_expired(&self) -> bool {
        self.is_any(EXPIRED)
    }

    pub(super) fn fault(&self, url: &Url, request: &Request) -> Fault {
        let kind = match self.code.as_str() {
            "NoSuchKey" => FaultKind::Missing,
            _ if is_transient(self.status) || self.is_any(TRANSIENT) => FaultKind::Transient,
            _ if self.is_any(LOCKED) => FaultKind::Locked,
            _ => FaultKind::Refused,
        };
        let mut message = format!("{} responds with {}", url.authority(), self.status);
        message.extend(request.quote(&self.code).map(|code| format!(" ({code})")));
        message.extend(
            request
                .quote(self.explanation.trim_end_matches('.'))
                .map(|text| format!(": {text}")),
        );
        let region = self
            .region
            .as_ref()
            .and_then(|region| request.quote(region));
        message.extend(region.map(|region| format!("; set AWS_REGION={region}")));
        if self.explanation.to_lowercase().contains("virtual") {
            message += "; set AWS_S3_ADDRESSING_STYLE=virtual";
        }
        kind.because(message)
    }
}
