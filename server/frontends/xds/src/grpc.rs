//! Envoy's xDS API over gRPC: aggregated discovery in both protocols, and load reports.

use std::convert::Infallible;

use futures::{Stream, StreamExt as _, TryStreamExt as _, future};
use prost::Message;
use quorate_proto::codec::Protobuf;
use quorate_server_api::budget::StreamKind;
use quorate_server_api::grpc_stream::respond;
use quorate_server_api::http::basic;
use quorate_server_api::request_body::RequestBody;
use quorate_server_api::{Router, caller, grpc_stream};
use quorate_server_service::Caller;
use quorate_xds::proto::discovery::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use quorate_xds::stream::{Protocol, Request, Response};
use tonic::body::Body;
use tonic::{Status, Streaming};

use crate::service::{Password, XdsService};

const DISCOVERY: &str = "envoy.service.discovery.v3.AggregatedDiscoveryService";
const LOAD_REPORTS: &str = "envoy.service.load_stats.v3.LoadReportingService";

pub(super) fn add(service: &XdsService, router: &mut Router) {
    for name in [DISCOVERY, LOAD_REPORTS] {
        let service = service.clone();
        router.add_handler(name, move |request| {
            Box::pin(route(service.clone(), request))
        });
    }
}

async fn route(
    service: XdsService,
    request: http::Request<RequestBody>,
) -> Result<http::Response<Body>, Infallible> {
    let mut path = request.uri().path().split('/').skip(1);
    Ok(match (path.next(), path.next()) {
        (Some(DISCOVERY), Some("StreamAggregatedResources")) => {
            discover::<DiscoveryRequest, DiscoveryResponse>(
                service,
                Protocol::StateOfTheWorld,
                request,
            )
            .await
        }
        (Some(DISCOVERY), Some("DeltaAggregatedResources")) => {
            discover::<DeltaDiscoveryRequest, DeltaDiscoveryResponse>(
                service,
                Protocol::Delta,
                request,
            )
            .await
        }
        (Some(LOAD_REPORTS), Some("StreamLoadStats")) => {
            stream(request, |sender, requests| {
                service.load_reports(sender, grpc_stream::requests(requests))
            })
            .await
        }
        _ => Status::unimplemented("").into_http(),
    })
}

async fn discover<In, Out>(
    service: XdsService,
    protocol: Protocol,
    request: http::Request<RequestBody>,
) -> http::Response<Body>
where
    In: Message + Default + Into<Request> + Send + 'static,
    Out: Message + From<Response> + 'static,
{
    let handle = |sender, requests: Streaming<In>| {
        let responses = service.aggregated_discovery(
            sender,
            protocol,
            grpc_stream::requests(requests).map_ok(In::into),
        );
        responses.map_ok(Out::from).boxed()
    };
    stream(request, handle).await
}

/// Serves a bidirectional stream.
async fn stream<In, Out, S>(
    request: http::Request<RequestBody>,
    handle: impl Fn((Caller, Password), Streaming<In>) -> S + Send,
) -> http::Response<Body>
where
    In: Message + Default + 'static,
    Out: Message + 'static,
    S: Stream<Item = Result<Out, Status>> + Unpin + Send + 'static,
{
    let handler = tower::service_fn(move |request: tonic::Request<Streaming<In>>| {
        let password = basic(request.metadata().as_ref());
        let (caller, requests) = caller::split(request);
        let responses = handle((caller, password), requests);
        future::ok::<_, Status>(respond(responses, Some(StreamKind::Subscription)))
    });
    let mut grpc = tonic::server::Grpc::new(Protobuf::<Out, In>::default());
    grpc.streaming(handler, request).await
}
