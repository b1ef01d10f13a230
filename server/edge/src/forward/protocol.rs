//! An edge node's own errors, in the form that a request's client reads.

use axum::Json;
use axum::response::IntoResponse as _;
use http::header::USER_AGENT;
use http::request::Parts;
use http::{Response, StatusCode};
use quorate_proto::calls::has_done_nothing;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::{inert, is_grpc};
use quorate_server_base::service_error::{Kind, ServiceError, to_error};
use quorate_server_service::consul::reports_health;
use quorate_types::ErrorCode;
use serde_json::json;
use tonic::body::Body;
use tonic::{Code, Status};

/// The text after which etcd's Go client repeats a write.
const ETCD_NOT_SENT: &str = "there is no connection available";
/// etcd v2's "Raft Internal Error".
const V2_INTERNAL: u32 = 300;

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Grpc,
    GrpcOfEtcdClient,
    Gateway,
    V2,
    Consul,
    Http,
}

impl Protocol {
    pub(crate) fn of(head: &Parts, port: Option<&str>) -> Self {
        let agent = head.headers.get(USER_AGENT);
        let is_go =
            agent.is_some_and(|agent| agent.to_str().is_ok_and(|it| it.contains("grpc-go/")));
        match head.uri.path() {
            _ if is_grpc(&head.headers) && is_go => Self::GrpcOfEtcdClient,
            _ if is_grpc(&head.headers) => Self::Grpc,
            _ if port == Some("consul") => Self::Consul,
            path if quorate_gateway::relative_path(path).is_some() => Self::Gateway,
            path if path.starts_with("/v2/") => Self::V2,
            _ => Self::Http,
        }
    }

    /// The status for the client. Consul's expect 500 for a temporary failure.
    pub(crate) fn status(self, status: StatusCode, path: &str) -> StatusCode {
        match (self, status) {
            (Self::Consul, StatusCode::SERVICE_UNAVAILABLE) if !reports_health(path) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => status,
        }
    }

    pub(crate) fn respond(self, error: ServiceError) -> Response<Body> {
        let status = match error.code() {
            ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        let response = match self {
            Self::Grpc => return Status::from(error).into_http(),
            Self::GrpcOfEtcdClient => return for_etcd_client(error.into()).into_http(),
            Self::Gateway => {
                let error = Status::from(error);
                let document = json!({"code": error.code() as i32, "message": error.message()});
                (status, Json(document)).into_response()
            }
            Self::V2 => {
                let status = match error.kind() {
                    Kind::ReadOnly => StatusCode::NOT_IMPLEMENTED,
                    _ => status,
                };
                let document =
                    json!({"errorCode": V2_INTERNAL, "message": error.message(), "index": 0});
                (status, Json(document)).into_response()
            }
            Self::Consul => {
                let error = to_error(&error);
                (
                    status,
                    format!("{}: {}\n", error.code().name(), error.message()),
                )
                    .into_response()
            }
            Self::Http => HttpError::from(error).into_response(),
        };
        inert(response).map(Body::new)
    }
}

fn for_etcd_client(status: Status) -> Status {
    if status.code() == Code::Unavailable && has_done_nothing(&status) {
        return Status::with_metadata(Code::Unavailable, ETCD_NOT_SENT, status.metadata().clone());
    }
    status
}
