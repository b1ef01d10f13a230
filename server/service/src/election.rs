//! `v3electionpb.Election`: a leader is who is first in a queue; its ticket's value is its word.

use futures::stream::{self, StreamExt};
use quorate_auth::Access;
use quorate_proto::etcdserverpb::Compare;
use quorate_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;

use super::key_events::KeyEvents;
use super::wait_queue::{delete, equals, first_in, may_access, prefix, within};
use super::{Caller, Responses, Service};
use crate::wait_queue::{only_if, put};

impl Service {
    /// Answers when elected. A caller that goes away meanwhile gives its candidacy up.
    pub async fn campaign(
        &self,
        caller: &Caller,
        request: CampaignRequest,
    ) -> Result<CampaignResponse, ServiceError> {
        let CampaignRequest { name, lease, value } = request;
        let (ticket, header) = self.wait_in_queue(caller, &name, lease, value).await?;
        let (place, lease) = ticket.keep();
        Ok(CampaignResponse {
            header: Some(header),
            leader: Some(LeaderKey {
                name,
                key: place.key,
                rev: place.revision,
                lease,
            }),
        })
    }

    pub async fn proclaim(
        &self,
        caller: &Caller,
        request: ProclaimRequest,
    ) -> Result<ProclaimResponse, ServiceError> {
        self.admit_anyone(caller)?;
        let ProclaimRequest { leader, value } = request;
        let leader = leader.ok_or_else(missing_leader)?;
        let put = put(leader.key.clone(), value, leader.lease);
        let said = self.txn(caller, only_if(still(&leader), put)).await?;
        if !said.succeeded {
            return Err(ServiceError::failed_precondition("election: not leader"));
        }
        Ok(ProclaimResponse {
            header: said.header,
        })
    }

    pub async fn leader(
        &self,
        caller: &Caller,
        request: LeaderRequest,
    ) -> Result<LeaderResponse, ServiceError> {
        let mut first = self.range(caller, first_in(prefix(&request.name))).await?;
        let kv = first
            .kvs
            .pop()
            .ok_or_else(|| ServiceError::not_found("election: no leader"))?;
        Ok(LeaderResponse {
            header: first.header,
            kv: Some(kv),
        })
    }

    pub async fn observe(
        &self,
        caller: &Caller,
        request: LeaderRequest,
    ) -> Result<Responses<LeaderResponse>, ServiceError> {
        let is_allowed = may_access(&request.name, &[Access::Read]);
        let (member, identity) = self.admit_keys(caller, &is_allowed).await?;
        let lost = self.auth().lost(identity, is_allowed);
        let observer = Observer {
            member: member.clone(),
            prefix: prefix(&request.name),
            waits_for: WaitsFor::AnyAnswer,
        };
        let leaders = stream::try_unfold(observer, |mut observer| async move {
            Ok(Some((observer.next().await?, observer)))
        });
        Ok(caller.while_served(member, lost, leaders.boxed()).boxed())
    }

    pub async fn resign(
        &self,
        caller: &Caller,
        request: ResignRequest,
    ) -> Result<ResignResponse, ServiceError> {
        self.admit_anyone(caller)?;
        let leader = request.leader.ok_or_else(missing_leader)?;
        let resign = only_if(still(&leader), delete(leader.key));
        let header = self.txn(caller, resign).await?.header;
        Ok(ResignResponse { header })
    }
}

/// Holds while the leader's ticket is the one it was elected with.
fn still(leader: &LeaderKey) -> Compare {
    equals(
        &leader.key,
        CompareTarget::Create,
        TargetUnion::CreateRevision(leader.rev),
    )
}

fn missing_leader() -> ServiceError {
    ServiceError::invalid_argument("\"leader\" field must be provided")
}

/// Follows who leads and what it says.
struct Observer {
    member: Member,
    prefix: Vec<u8>,
    waits_for: WaitsFor,
}

enum WaitsFor {
    /// Nothing: look who leads now.
    AnyAnswer,
    /// Nobody leads: the first ticket.
    Candidate(KeyEvents),
    /// The leader's next word, or its end.
    Word(KeyEvents),
}

impl Observer {
    async fn next(&mut self) -> Result<LeaderResponse, ServiceError> {
        loop {
            match &mut self.waits_for {
                WaitsFor::AnyAnswer => {
                    self.member.read_barrier().await?;
                    let mut first = self
                        .member
                        .small_range(&first_in(self.prefix.clone()))
                        .await?;
                    let seen = first.header.as_ref().map_or(0, |header| header.revision);
                    if let Some(kv) = first.kvs.pop() {
                        self.follow(&kv, seen + 1);
                        return Ok(LeaderResponse {
                            header: first.header,
                            kv: Some(kv),
                        });
                    }
                    let all = within(self.prefix.clone());
                    let events = KeyEvents::of(&self.member, all.key, all.range_end, seen + 1);
                    self.waits_for = WaitsFor::Candidate(events);
                }
                WaitsFor::Candidate(events) => match next_event(events).await? {
                    Some((EventType::Put, kv)) => {
                        self.follow(&kv, kv.mod_revision + 1);
                        return Ok(self.said(kv));
                    }
                    Some((EventType::Delete, _)) => {}
                    None => self.waits_for = WaitsFor::AnyAnswer,
                },
                WaitsFor::Word(events) => match next_event(events).await? {
                    Some((EventType::Put, kv)) => return Ok(self.said(kv)),
                    Some((EventType::Delete, _)) | None => self.waits_for = WaitsFor::AnyAnswer,
                },
            }
        }
    }

    fn follow(&mut self, leader: &KeyValue, from_revision: i64) {
        let key = leader.key.to_vec();
        let events = KeyEvents::of(&self.member, key, Vec::new(), from_revision);
        self.waits_for = WaitsFor::Word(events);
    }

    fn said(&self, kv: KeyValue) -> LeaderResponse {
        LeaderResponse {
            header: Some(self.member.header_at(kv.mod_revision)),
            kv: Some(kv),
        }
    }
}

/// The next event with its key-value; `None` if one has to look again.
async fn next_event(events: &mut KeyEvents) -> Result<Option<(EventType, KeyValue)>, ServiceError> {
    let event = events.next().await?;
    Ok(event.and_then(|event| Some((event.r#type(), event.kv?))))
}
