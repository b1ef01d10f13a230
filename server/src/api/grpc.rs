//! Implements a generated gRPC trait from a list of its RPCs.

use crate::service::Service;

/// The handler of the gRPC services that [`Service`] serves.
pub(super) struct Grpc(pub(super) Service);

/// Each RPC calls the [`Service`] method of the same name with its caller. Those under `unimplemented` fail with
/// the name that is given.
macro_rules! handlers {
    (
        $api:path {
            $($method:ident($request:ty) -> $response:ty;)*
        }
        $(streams { $($stream:ident = $item:ty;)* })?
        $(unimplemented { $($missing:ident($ignored:ty) -> $never:ty, $name:literal;)* })?
    ) => {
        #[tonic::async_trait]
        impl $api for $crate::api::Grpc {
            $($(type $stream = $crate::service::Responses<$item>;)*)?
            $(
                async fn $method(
                    &self,
                    request: tonic::Request<$request>,
                ) -> Result<tonic::Response<$response>, tonic::Status> {
                    let (caller, request) = $crate::api::caller::split(request);
                    self.0.$method(&caller, request).await.map(tonic::Response::new)
                }
            )*
            $($(
                async fn $missing(
                    &self,
                    request: tonic::Request<$ignored>,
                ) -> Result<tonic::Response<$never>, tonic::Status> {
                    let (caller, _) = $crate::api::caller::split(request);
                    Err(self.0.unimplemented(&caller, $name))
                }
            )*)?
        }
    };
}

pub(super) use handlers;
