//! Alarms: what one member found wrong with itself, and all have to heed.
//!
//! They are part of the replicated state, because they decide what it takes: while anyone is short of space, nothing
//! that makes the state grow is applied anywhere. Deleting, compacting and revoking goes on, or space could never
//! come back.

use std::collections::BTreeSet;

use prost::Message as _;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType};

use crate::error::{EtcdError, StoreFault};
use crate::range::header;
use crate::writing::Writing;

/// The alarms that are on, by member and kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Alarms(BTreeSet<(u64, i32)>);

impl Alarms {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a member is short of space.
    fn is_space_short(&self) -> bool {
        let kind = AlarmType::Nospace as i32;
        self.0.iter().any(|&(_, known)| known == kind)
    }

    /// All of them, in order.
    pub(crate) fn list(&self) -> Vec<AlarmMember> {
        let member = |&(member_id, alarm)| AlarmMember { member_id, alarm };
        self.0.iter().map(member).collect()
    }

    /// Turns an alarm on or off; it, if that changed something.
    fn change(&mut self, request: &AlarmRequest) -> Option<AlarmMember> {
        let alarm = (request.member_id, request.alarm);
        let changed = match request.action() {
            AlarmAction::Activate if request.alarm() != AlarmType::None => self.0.insert(alarm),
            AlarmAction::Deactivate => self.0.remove(&alarm),
            AlarmAction::Activate | AlarmAction::Get => false,
        };
        changed.then_some(AlarmMember {
            member_id: request.member_id,
            alarm: request.alarm,
        })
    }

    /// The form on the disk.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let all = AlarmResponse {
            header: None,
            alarms: self.list(),
        };
        all.encode_to_vec()
    }

    pub(crate) fn decode(row: &[u8]) -> Result<Self, StoreFault> {
        let all = AlarmResponse::decode(row)
            .map_err(|_| StoreFault::damaged("cannot decode the alarms row"))?;
        Ok(all.alarms.into_iter().collect())
    }
}

impl FromIterator<AlarmMember> for Alarms {
    fn from_iter<I: IntoIterator<Item = AlarmMember>>(alarms: I) -> Self {
        let pair = |known: AlarmMember| (known.member_id, known.alarm);
        Self(alarms.into_iter().map(pair).collect())
    }
}

impl Writing<'_> {
    /// Turns an alarm on or off, and answers with it if that changed something.
    pub(crate) fn alarm(&mut self, request: &AlarmRequest) -> AlarmResponse {
        let changed = self.standing.alarms.change(request);
        AlarmResponse {
            header: header(self.revision()),
            alarms: changed.into_iter().collect(),
        }
    }

    /// Whether the state may grow.
    pub(crate) fn check_space(&self) -> Result<(), EtcdError> {
        if self.standing.alarms.is_space_short() {
            return Err(EtcdError::NoSpace);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::TxnRequest;
    use quorate_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
    use quorate_proto::etcdserverpb::request_op::Request;
    use quorate_proto::log::command::Op;

    use super::*;
    use crate::apply::Reply;
    use crate::testing::*;

    fn change(fixture: &Fixture, action: AlarmAction, member_id: u64, kind: AlarmType) -> usize {
        let request = AlarmRequest {
            action: action.into(),
            member_id,
            alarm: kind.into(),
        };
        match fixture.propose(Op::Alarm(request)).unwrap() {
            Reply::Alarm(response) => response.alarms.len(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_member_short_of_space_keeps_the_state_from_growing_and_from_nothing_else() {
        let fixture = Fixture::new();
        fixture.grant(7, 60).unwrap();
        for key in ["a", "b", "c"] {
            fixture.put(key, "v");
        }
        let raise = |member| change(&fixture, AlarmAction::Activate, member, AlarmType::Nospace);
        assert_eq!((raise(1), raise(1), raise(2)), (1, 0, 1));
        let refused = Err(EtcdError::NoSpace);
        assert_eq!(fixture.put_with(put_request("a", "w")), refused);
        assert_eq!(fixture.grant(8, 60).err(), Some(EtcdError::NoSpace));
        let branches = |key: &str| TxnRequest {
            compare: vec![compare(
                key,
                CompareTarget::Version,
                CompareResult::Greater,
                TargetUnion::Version(0),
            )],
            success: vec![op_put("new", "v")],
            failure: vec![operation(Request::RequestDeleteRange(delete_request(
                "b", "",
            )))],
        };
        assert_eq!(fixture.txn(branches("a")).err(), Some(EtcdError::NoSpace));
        // What counts is what it does, not what it might.
        assert!(fixture.txn(branches("missing")).is_ok());
        assert_eq!(fixture.delete("c", "").deleted, 1);
        fixture.revoke(7).unwrap();
        fixture.compact(fixture.store.revision()).unwrap();
        // It is in the state, and stays there until each of them has space again.
        let fixture = fixture.reopened();
        let lower = |member| {
            change(
                &fixture,
                AlarmAction::Deactivate,
                member,
                AlarmType::Nospace,
            )
        };
        assert_eq!((lower(1), lower(1)), (1, 0));
        assert_eq!(fixture.store.alarms().len(), 1);
        assert!(fixture.put_with(put_request("a", "w")).is_err());
        assert_eq!(lower(2), 1);
        fixture.put("a", "w");
    }

    #[test]
    fn other_alarms_stop_no_writes_and_none_is_no_alarm() {
        let fixture = Fixture::new();
        let raise = |kind| change(&fixture, AlarmAction::Activate, 1, kind);
        assert_eq!((raise(AlarmType::None), raise(AlarmType::Corrupt)), (0, 1));
        fixture.put("a", "v");
    }
}
