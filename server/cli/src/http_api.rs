//! Reads the routes of the HTTP API that have no gRPC counterpart.

use http::StatusCode;
use quorate::{Error, ErrorCode};
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::ProblemList;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::admin::query_with;
use super::{Connection, failed, failure};

const MAX_RESPONSE_BYTES: usize = 16 << 20;

pub(super) async fn get<T: DeserializeOwned>(
    connection: &Connection,
    route: &str,
    parameters: &[(&str, &str)],
) -> Result<T, Failure> {
    let parameters = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish();
    let path = &format!("{route}?{parameters}");
    let response = query_with(connection, |server| async move {
        let (status, body) = server.get(path, MAX_RESPONSE_BYTES).await?;
        match status {
            StatusCode::NOT_FOUND => Err(ServiceError::unimplemented("")),
            StatusCode::SERVICE_UNAVAILABLE => {
                Err(ServiceError::unavailable(message(status, &body)))
            }
            _ => Ok((status, body)),
        }
    });
    let (status, body) = response.await?;
    let code = match status {
        StatusCode::OK => {
            let invalid = |error| failed(format!("invalid response to {route}: {error}"));
            return serde_json::from_slice(&body).map_err(invalid);
        }
        StatusCode::UNAUTHORIZED => ErrorCode::Unauthenticated,
        StatusCode::FORBIDDEN => ErrorCode::PermissionDenied,
        _ => return Err(failed(message(status, &body))),
    };
    Err(failure(&Error::new(code, message(status, &body))))
}

pub(super) fn message(status: StatusCode, body: &[u8]) -> String {
    let error: Value = serde_json::from_slice(body).unwrap_or_default();
    error["message"]
        .as_str()
        .map_or_else(|| status.to_string(), str::to_owned)
}

/// The server's list of problems. It does not fail, but names the failure among the checks that were not made.
pub(super) async fn problems(connection: &Connection, parameters: &[(&str, &str)]) -> ProblemList {
    let listing = Box::pin(get(connection, "/v1/problems", parameters));
    let why = match tokio::time::timeout(connection.request_timeout, listing).await {
        Ok(Ok(list)) => return list,
        Ok(Err(failure)) => failure.to_string(),
        Err(_) => "no list in time".to_owned(),
    };
    ProblemList {
        unchecked: vec![format!("the problems of services and jobs: {why}")],
        ..ProblemList::default()
    }
}

pub(super) fn warn_of_unchecked(list: &ProblemList) {
    for gap in &list.unchecked {
        warn(format!("not checked: {gap}"));
    }
}
