//! Changes, asked of any member: looks for the leader until one has answered.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::change_answer::Outcome;
use quorate_proto::v1::change_request::Change;
use quorate_proto::v1::{ChangeAnswer, ChangeRequest, NewAddress, Refusal, RefusalReason};
use quorate_store::EtcdError;
use tokio::sync::watch;
use tokio::time::Instant;

use super::changer::Made;
use super::{Changer, MemberChange};
use crate::encoding::{member_from_wire, member_to_wire};
use crate::error::ProposeError;
use crate::messages::refusal;
use crate::peers::{PeerAnswer, PeerRequest, Peers};
use crate::propose::{refused, unanswered, unanswered_to_wire};
use crate::routing::{Leader, Route, Routing};
use crate::types::Member;

/// Pause before the leader is looked for again, if nothing is heard of one before.
const TRY_AGAIN: Duration = Duration::from_millis(20);

/// Has changes made by whoever leads. A cheap handle.
#[derive(Clone)]
pub(crate) struct Asker {
    pub(crate) changer: Changer,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) routing: Routing,
    pub(crate) member_id: u64,
    /// The index up to which entries are applied here.
    pub(crate) applied: watch::Receiver<Option<u64>>,
    pub(crate) answer_within: Duration,
}

impl Asker {
    /// Returns when the change is made, and known here.
    pub(crate) async fn ask(&self, change: MemberChange) -> Result<(), ProposeError> {
        let deadline = Instant::now() + self.answer_within;
        let mut again = false;
        loop {
            let mut routing = self.routing.clone();
            let route = *routing.borrow_and_update();
            let asked = async {
                match route {
                    Route::Here(_) => self.changer.make(change.clone(), again).await,
                    Route::To(leader) => self.ask_leader(leader, &change, again).await,
                    Route::Nowhere => Err(ProposeError::NoLeader { leader: None }),
                }
            };
            let made = tokio::time::timeout_at(deadline, asked).await;
            match made {
                // Nobody sends it to one that is gone.
                Ok(Ok(_)) if change == (MemberChange::Remove { id: self.member_id }) => {
                    return Ok(());
                }
                Ok(Ok(index)) => return self.reach(index, deadline).await,
                Ok(Err(ProposeError::NoLeader { .. })) => {}
                // Each change is made once, however often it is asked for.
                Ok(Err(ProposeError::LeaderChanged)) => again = true,
                Ok(Err(error)) => return Err(error),
                Err(_) => return Err(ProposeError::Timeout),
            }
            if Instant::now() + TRY_AGAIN > deadline {
                return Err(match *self.routing.borrow() {
                    Route::Nowhere => ProposeError::NoLeader { leader: None },
                    _ => ProposeError::Timeout,
                });
            }
            // Either is as good: another attempt may go better then.
            let _ = tokio::time::timeout(TRY_AGAIN, routing.changed()).await;
        }
    }

    async fn ask_leader(&self, leader: Leader, change: &MemberChange, again: bool) -> Made {
        let mut routing = self.routing.clone();
        tokio::select! {
            biased;
            made = self.ask_member(leader.id, change, again) => made,
            _ = routing.wait_for(|route| *route != Route::To(leader)) => {
                Err(ProposeError::LeaderChanged)
            }
        }
    }

    async fn ask_member(&self, id: u64, change: &MemberChange, again: bool) -> Made {
        let request = PeerRequest::Change(to_wire(change, again));
        match self.peers.call(id, request).await {
            Ok(PeerAnswer::Change(answer)) => match answer.outcome {
                Some(Outcome::Index(index)) => Ok(index),
                Some(Outcome::Refused(text)) => Err(refused(&text)),
                None => Err(ProposeError::LeaderChanged),
            },
            Ok(PeerAnswer::Refused(refused)) => Err(unanswered(&refused)),
            Err(error) if !error.sent => Err(ProposeError::NoLeader { leader: None }),
            Ok(_) | Err(_) => Err(ProposeError::LeaderChanged),
        }
    }

    /// Asks members of a cluster to add this one, which they don't know: each in turn, until one that leads has.
    /// Returns when the state here is as new as that, however long it takes to get there.
    pub(crate) async fn join(
        &self,
        id: u64,
        member: &Member,
        others: &[(u64, Member)],
    ) -> Result<(), ProposeError> {
        for (other, known) in others {
            self.peers.meet(*other, known);
        }
        let mut change = MemberChange::Add {
            id,
            member: member.clone(),
        };
        let deadline = Instant::now() + self.answer_within;
        while Instant::now() < deadline {
            for (other, _) in others {
                let asked = self.ask_member(*other, &change, true);
                // A member that is frozen must not use up the others' time. A change that it has begun goes on.
                match tokio::time::timeout(self.answer_within / 3, asked).await {
                    Ok(Ok(index)) => {
                        let mut applied = self.applied.clone();
                        let reached = applied.wait_for(|applied| applied.unwrap_or(0) >= index);
                        return reached.await.map(drop).map_err(|_| ProposeError::Stopped);
                    }
                    // It was added before it ended the last time, and has another address now.
                    Ok(Err(ProposeError::Etcd(EtcdError::MemberExists))) => {
                        let peer_urls = member.peer_urls.clone();
                        change = MemberChange::Move { id, peer_urls };
                    }
                    Ok(Err(
                        ProposeError::NoLeader { .. }
                        | ProposeError::LeaderChanged
                        | ProposeError::Timeout
                        | ProposeError::TooManyRequests,
                    ))
                    | Err(_) => {}
                    Ok(Err(error)) => return Err(error),
                }
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
        Err(ProposeError::NoLeader { leader: None })
    }

    async fn reach(&self, index: u64, deadline: Instant) -> Result<(), ProposeError> {
        let mut applied = self.applied.clone();
        let reached = applied.wait_for(|applied| applied.unwrap_or(0) >= index);
        match tokio::time::timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => Err(ProposeError::Timeout),
        }
    }

    /// Makes a change another member asks for, as the leader.
    pub(crate) async fn answer(&self, request: ChangeRequest) -> Result<ChangeAnswer, Refusal> {
        let again = request.again;
        let change = from_wire(request).map_err(|why| refusal(RefusalReason::Invalid, why))?;
        let outcome = match self.changer.make(change, again).await {
            Ok(index) => Outcome::Index(index),
            Err(ProposeError::Etcd(error)) => Outcome::Refused(error.message().to_owned()),
            Err(error) => return Err(unanswered_to_wire(&error)),
        };
        Ok(ChangeAnswer {
            outcome: Some(outcome),
        })
    }
}

fn to_wire(change: &MemberChange, again: bool) -> ChangeRequest {
    let change = match change {
        MemberChange::Add { id, member } => Change::Add(member_to_wire(*id, member)),
        MemberChange::Remove { id } => Change::Remove(*id),
        MemberChange::Move { id, peer_urls } => Change::Move(NewAddress {
            id: *id,
            peer_urls: peer_urls.clone(),
        }),
        MemberChange::Promote { id } => Change::Promote(*id),
        MemberChange::Lead { id } => Change::Lead(*id),
    };
    ChangeRequest {
        change: Some(change),
        again,
    }
}

fn from_wire(request: ChangeRequest) -> Result<MemberChange, &'static str> {
    Ok(match request.change {
        Some(Change::Add(member)) => {
            let (id, member) = member_from_wire(member);
            MemberChange::Add { id, member }
        }
        Some(Change::Remove(id)) => MemberChange::Remove { id },
        Some(Change::Move(NewAddress { id, peer_urls })) => MemberChange::Move { id, peer_urls },
        Some(Change::Promote(id)) => MemberChange::Promote { id },
        Some(Change::Lead(id)) => MemberChange::Lead { id },
        None => return Err("this version does not support the membership change"),
    })
}
