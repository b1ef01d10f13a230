//! Serves cached configuration documents on an edge node that reaches no member.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_auth::ServiceRight::ReadConfig;
use quorate_proto::v1;
use quorate_server_base::service_error::{ServiceError, server_stopped};
use quorate_server_node::edge::Edge;
use quorate_server_node::edge::documents::Name;

use super::listen::HEARTBEAT_INTERVAL;
use super::require;
use crate::{Caller, Requests, Responses, Service};

impl Service {
    /// A reader that has values keeps them, since they may be of a version in release.
    fn copy(
        &self,
        edge: &Edge,
        caller: &Caller,
        request: &v1::ReadConfigRequest,
    ) -> Result<v1::ConfigEvent, ServiceError> {
        let user = self.registry().user(caller)?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let name = Name::new(user.identity().name(), request)?;
        let mut event = edge.documents.get(&name).ok_or_else(|| {
            ServiceError::unavailable(format!(
                "this edge node cannot reach a member, and has no copy of {key} for this user; see its log, or use another server"
            ))
        })?;
        event.is_stale = true;
        event.update.take_if(|_| {
            request
                .report
                .as_ref()
                .is_some_and(|report| report.index != 0)
        });
        Ok(event)
    }

    pub(super) async fn read_copy(
        &self,
        edge: &Edge,
        caller: &Caller,
        request: v1::ReadConfigRequest,
    ) -> Result<v1::ConfigEvent, ServiceError> {
        let event = self.copy(edge, caller, &request)?;
        if event.update.is_none() {
            pause(edge, Duration::from_millis(request.wait_ms.into())).await?;
        }
        Ok(event)
    }

    /// The stream ends when a member is back, so that the listener opens one there.
    pub(super) fn listen_to_copy(
        &self,
        edge: &Edge,
        caller: &Caller,
        first: &v1::ReadConfigRequest,
        requests: impl Requests<v1::ReadConfigRequest>,
    ) -> Result<Responses<v1::ConfigEvent>, ServiceError> {
        let opened = self.copy(edge, caller, first)?;
        let heartbeat = v1::ConfigEvent {
            update: None,
            ..opened.clone()
        };
        let heartbeats = stream::try_unfold((edge.clone(), heartbeat), |(edge, heartbeat)| async {
            let is_back = pause(&edge, HEARTBEAT_INTERVAL).await?;
            Ok((!is_back).then(|| (heartbeat.clone(), (edge, heartbeat))))
        });
        let has_left = requests.try_for_each(|_| std::future::ready(Ok(())));
        Ok(stream::iter([Ok(opened)])
            .chain(heartbeats.take_until(has_left))
            .boxed())
    }
}

/// Returns whether a member is back, and then at once.
async fn pause(edge: &Edge, time: Duration) -> Result<bool, ServiceError> {
    let mut status = edge.status.clone();
    let back = async { status.wait_for(|status| status.has_leader).await.is_ok() };
    let waited = edge
        .stopping
        .run_until_cancelled(tokio::time::timeout(time, back))
        .await;
    Ok(waited.ok_or_else(server_stopped)?.is_ok())
}
