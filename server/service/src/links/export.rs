//! The stream on which a member of another region reads the exported services.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use quorate_auth::is_in_scope;
use quorate_proto::v1;
use quorate_proto::v1::export_update::Body;
use quorate_registry::Export;
use quorate_server_base::address;
use quorate_server_base::authority::{records, sha256};
use quorate_server_base::links::token::MAX_ADDRESSES;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::{Catalog, installation, links};
use quorate_server_node::member::Member;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::{Caller, Requests, Responses, Service};

/// The other member sends a request every second.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of streams from one region to one member.
const MAX_STREAMS: usize = 256;

/// The client addresses of the members that hold slots, as all do until there is a slot table. Those of the other voters
/// follow, because only a voter is left after the recovery from a lost quorum.
pub(super) fn addresses(member: &Member) -> Vec<String> {
    let table = member.registry().table();
    let holds_slots =
        |id: u64| table.nodes.is_empty() || table.nodes.iter().any(|node| node.id == id);
    let mut members = member.node().status().members;
    members.retain(|one| holds_slots(one.id) || !one.is_learner);
    members.sort_by_key(|one| !holds_slots(one.id));
    let urls = members.into_iter().map(|one| one.member.client_urls);
    let mut urls = Vec::from_iter(urls.flat_map(installation::usable_addresses));
    if urls.iter().any(|url| !address::is_local(url)) {
        urls.retain(|url| !address::is_local(url));
    }
    urls.truncate(MAX_ADDRESSES);
    urls
}

fn home(member: &Member) -> v1::LinkHome {
    let catalog = member.catalog();
    let signer = records::authority(&catalog).and_then(|it| it.signer_fields().ok());
    v1::LinkHome {
        cluster_id: member.options().cluster_id,
        epoch: installation::of(&catalog).map_or(0, |it| it.epoch),
        is_standby: catalog.is_standby(),
        addresses: addresses(member),
        standby_addresses: installation::standby_addresses(&catalog),
        ca_pins: Vec::from_iter(signer.map(|fields| fields.pin)),
    }
}

fn unavailable(why: &str) -> ServiceError {
    Error::new(ErrorCode::Unavailable, why).into()
}

struct Stream<R> {
    member: Member,
    export: Export,
    /// The stream ends when it changes.
    document: v1::LinkExport,
    catalog: watch::Receiver<Catalog>,
    requests: R,
    deadline: Instant,
    end: BoxFuture<'static, ServiceError>,
}

impl Service {
    /// Open to whoever has the secret of an export.
    pub async fn export(
        &self,
        caller: &Caller,
        mut requests: impl Requests<v1::ExportRequest>,
    ) -> Result<Responses<v1::ExportResponse>, ServiceError> {
        let member = self.admit_anyone(caller)?.clone();
        let first = timeout(REQUEST_TIMEOUT, requests.next())
            .await
            .ok()
            .flatten();
        let first = first.ok_or_else(|| unavailable("the stream has no first request"))??;
        // Only hashes are compared, so the time that it takes says nothing about the secret.
        let is_valid = |export: &v1::LinkExport| export.secret_hash == sha256(&first.secret);
        let find = || links::export(&member.catalog(), &first.region).filter(is_valid);
        if find().is_none() {
            member.catch_up().await;
        }
        let document = find().ok_or_else(|| {
            let why = "the home cluster does not accept the link's token; create one there with 'quorate link export \
                       --new-token', and import it";
            Error::new(ErrorCode::Unauthenticated, why)
        })?;
        let report = member.registry().links_report().unwrap_or_default();
        if report
            .export_streams
            .iter()
            .filter(|it| **it == first.region)
            .count()
            >= MAX_STREAMS
        {
            let why = format!(
                "the home cluster's member has {MAX_STREAMS} streams of this link; check who else has its token"
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, why).into());
        }
        let scopes = document.services.clone();
        let is_exported =
            move |key: &ServiceKey| scopes.iter().any(|scope| is_in_scope(key, scope));
        let mut catalog = member.store().catalog();
        catalog.mark_changed();
        let stream = Stream {
            export: member.registry().export(&first.region, is_exported),
            end: caller.end_of_stream(&member),
            deadline: Instant::now() + REQUEST_TIMEOUT,
            member,
            document,
            catalog,
            requests,
        };
        let next = |mut stream: Stream<_>| async move { Some((stream.next().await, stream)) };
        Ok(futures::stream::unfold(stream, next).boxed())
    }
}

impl<R: Requests<v1::ExportRequest>> Stream<R> {
    async fn next(&mut self) -> Result<v1::ExportResponse, ServiceError> {
        let mut may_have_work = true;
        loop {
            tokio::select! {
                biased;
                error = &mut self.end => return Err(error),
                Ok(()) = self.catalog.changed() => {
                    let current = links::export(&self.member.catalog(), &self.document.region);
                    if current.as_ref() != Some(&self.document) {
                        return Err(unavailable("the export has changed"));
                    }
                }
                request = self.requests.next() => {
                    self.export.take(&request.ok_or_else(|| unavailable("the stream has ended"))??);
                    (self.deadline, may_have_work) = (Instant::now() + REQUEST_TIMEOUT, true);
                }
                () = sleep_until(self.deadline) => return Err(unavailable("no request has arrived in time")),
                () = std::future::ready(()), if may_have_work => match self.export.next_response() {
                    None => may_have_work = false,
                    Some(response) if response.updates.is_empty() => tokio::task::yield_now().await,
                    Some(mut response) => {
                        for update in &mut response.updates {
                            if let Some(Body::Heartbeat(heartbeat)) = &mut update.body {
                                heartbeat.home = Some(home(&self.member));
                                heartbeat.lacks_leader = !self.member.has_leader();
                            }
                        }
                        return Ok(response);
                    }
                },
                () = self.export.changed() => may_have_work = true,
            }
        }
    }
}
