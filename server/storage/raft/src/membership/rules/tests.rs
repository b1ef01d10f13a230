use std::sync::Arc;

use super::*;
use crate::testing::log_id;
use crate::types::{Membership, StoredMembership};

const WELL: Health = Health {
    answers: true,
    in_sync: true,
    silent_for: Duration::ZERO,
};

fn member(id: u64) -> Member {
    Member {
        name: format!("m{id}"),
        peer_urls: vec![format!("http://m{id}:1")],
        client_urls: vec![format!("http://m{id}:2")],
        ..Member::default()
    }
}

/// Members 1 to `voters` vote, up to `all` there are learners; 1 leads, and all are well.
struct Case {
    roll: Arc<Roll>,
    health: BTreeMap<u64, Health>,
}

impl Case {
    fn new(voters: u64, all: u64) -> Self {
        let members = (1..=all).map(|id| (id, member(id)));
        Self::of(voters, members.collect())
    }

    fn of(voters: u64, members: BTreeMap<u64, Member>) -> Self {
        let health = members.keys().map(|id| (*id, WELL)).collect();
        let membership = Membership::new(vec![(1..=voters).collect()], members).unwrap();
        let roll = Roll {
            membership: StoredMembership::new(Some(log_id(1, 1)), membership),
            removed: vec![99],
        };
        Self {
            roll: Arc::new(roll),
            health,
        }
    }

    fn with(mut self, id: u64, health: Health) -> Self {
        self.health.insert(id, health);
        self
    }

    fn view(&self) -> View<'_> {
        View {
            roll: &self.roll,
            leader: 1,
            health: self.health.clone(),
            most_learners: 3,
        }
    }

    fn judge(&self, change: MemberChange) -> Judged {
        judge(&change, false, &self.view())
    }

    fn again(&self, change: MemberChange) -> Judged {
        judge(&change, true, &self.view())
    }
}

fn away() -> Health {
    Health::default()
}

fn add(id: u64) -> MemberChange {
    let member = member(id);
    MemberChange::Add { id, member }
}

fn ids(ids: &[u64]) -> BTreeSet<u64> {
    ids.iter().copied().collect()
}

#[test]
fn a_new_member_needs_an_id_and_an_address_of_its_own() {
    let case = Case::new(3, 3);
    let added = BTreeMap::from([(4, member(4))]);
    assert_eq!(
        case.judge(add(4)),
        Ok(Step::Write(ChangeMembers::AddNodes(added)))
    );
    assert_eq!(case.judge(add(3)), Ok(Step::Done), "asked for twice");
    let member = member(2);
    let other = MemberChange::Add { id: 3, member };
    assert_eq!(case.judge(other.clone()), Err(EtcdError::MemberExists));
    let MemberChange::Add { mut member, .. } = other else {
        unreachable!()
    };
    member.peer_urls.push("http://m7:1".to_owned());
    let taken = MemberChange::Add { id: 7, member };
    assert_eq!(case.judge(taken), Err(EtcdError::PeerUrlExists));
    let nowhere = MemberChange::Add {
        id: 7,
        member: Member::default(),
    };
    assert_eq!(case.judge(nowhere), Err(EtcdError::BadMemberUrls));
    assert_eq!(case.judge(add(99)), Err(EtcdError::MemberNotFound));
    assert_eq!(
        Case::new(1, 4).judge(add(5)),
        Err(EtcdError::TooManyLearners)
    );
}

#[test]
fn voters_go_only_if_those_who_stay_can_decide() {
    let remove = |id| MemberChange::Remove { id };
    let well = Case::new(3, 3);
    assert_eq!(
        well.judge(remove(3)),
        Ok(Step::Write(ChangeMembers::RemoveVoters(ids(&[3]))))
    );
    let one_away = Case::new(3, 3).with(3, away());
    assert!(one_away.judge(remove(3)).is_ok(), "the lost one may go");
    assert_eq!(one_away.judge(remove(2)), Err(EtcdError::Unhealthy));
    assert_eq!(
        Case::new(1, 2).judge(remove(1)),
        Err(EtcdError::NotEnoughStartedMembers)
    );
    let mut members: BTreeMap<u64, Member> = (1..=3).map(|id| (id, member(id))).collect();
    members.get_mut(&3).unwrap().client_urls.clear();
    let one_new = Case::of(3, members);
    assert_eq!(
        one_new.judge(remove(2)),
        Err(EtcdError::NotEnoughStartedMembers)
    );
    assert!(one_new.judge(remove(3)).is_ok());
}

#[test]
fn learners_go_whatever_is_with_the_others() {
    let case = Case::new(3, 4).with(2, away()).with(3, away());
    let removed = case.judge(MemberChange::Remove { id: 4 });
    assert_eq!(
        removed,
        Ok(Step::Write(ChangeMembers::RemoveNodes(ids(&[4]))))
    );
}

#[test]
fn a_removal_is_known_to_be_done_only_by_who_asked_for_it() {
    let case = Case::new(3, 3);
    let gone = MemberChange::Remove { id: 99 };
    assert_eq!(case.judge(gone.clone()), Err(EtcdError::MemberNotFound));
    assert_eq!(case.again(gone), Ok(Step::Done));
    let never = MemberChange::Remove { id: 50 };
    assert_eq!(case.again(never), Err(EtcdError::MemberNotFound));
}

#[test]
fn a_leader_that_is_to_go_hands_over_first() {
    let remove = MemberChange::Remove { id: 1 };
    let behind = Health {
        in_sync: false,
        ..WELL
    };
    let case = Case::new(3, 3).with(2, behind);
    assert_eq!(case.judge(remove.clone()), Ok(Step::LeadFirst(3)));
    let nobody = Case::new(3, 3).with(2, behind).with(3, behind);
    assert_eq!(nobody.judge(remove), Err(EtcdError::Unhealthy));
}

#[test]
fn the_successor_is_not_a_member_that_has_just_stopped() {
    let stopped = Health {
        silent_for: Duration::from_millis(500),
        ..WELL
    };
    assert_eq!(Case::new(5, 5).with(2, stopped).view().successor(), Some(3));
}

#[test]
fn a_learner_gets_its_vote_when_it_can_use_it() {
    let promote = |id| MemberChange::Promote { id };
    let case = Case::new(2, 3);
    assert_eq!(
        case.judge(promote(3)),
        Ok(Step::Write(ChangeMembers::AddVoterIds(ids(&[3]))))
    );
    assert_eq!(case.judge(promote(2)), Err(EtcdError::NotALearner));
    assert_eq!(case.again(promote(2)), Ok(Step::Done));
    assert_eq!(case.judge(promote(8)), Err(EtcdError::MemberNotFound));
    let behind = Health {
        in_sync: false,
        ..WELL
    };
    for health in [behind, away()] {
        let case = Case::new(2, 3).with(3, health);
        assert_eq!(case.judge(promote(3)), Err(EtcdError::LearnerNotReady));
    }
    let mut members: BTreeMap<u64, Member> = (1..=3).map(|id| (id, member(id))).collect();
    members.get_mut(&3).unwrap().client_urls.clear();
    let unheard_of = Case::of(2, members.clone());
    assert_eq!(
        unheard_of.judge(promote(3)),
        Err(EtcdError::LearnerNotReady)
    );
    members.insert(3, member(3));
    members.get_mut(&3).unwrap().suffrage = Suffrage::Never;
    let proxy = Case::of(2, members);
    assert_eq!(proxy.judge(promote(3)), Err(EtcdError::NotALearner));
    // Four need three: with two away, the new one would be what is missing.
    let sick = Case::new(3, 4).with(2, away()).with(3, away());
    assert_eq!(sick.judge(promote(4)), Err(EtcdError::Unhealthy));
}

#[test]
fn who_is_to_vote_by_itself_is_a_candidate() {
    let mut members: BTreeMap<u64, Member> = (1..=5).map(|id| (id, member(id))).collect();
    members.get_mut(&3).unwrap().suffrage = Suffrage::OnceInSync;
    members.get_mut(&4).unwrap().suffrage = Suffrage::Never;
    let case = Case::of(2, members).with(5, away());
    assert_eq!(case.view().candidates(false), [(3, true)]);
    assert_eq!(case.view().candidates(true), [(3, true), (5, false)]);
}

#[test]
fn only_a_voter_that_answers_can_lead() {
    let lead = |id| MemberChange::Lead { id };
    let case = Case::new(3, 4).with(3, away());
    assert_eq!(case.judge(lead(2)), Ok(Step::Lead(2)));
    assert_eq!(case.judge(lead(1)), Ok(Step::Done));
    assert_eq!(case.judge(lead(3)), Err(EtcdError::Unhealthy));
    assert_eq!(case.judge(lead(4)), Err(EtcdError::BadTransferee));
    assert_eq!(case.judge(lead(9)), Err(EtcdError::BadTransferee));
}

#[test]
fn an_address_is_moved_and_a_name_announced() {
    let case = Case::new(2, 2);
    let relocate = |id, url: &str| MemberChange::Move {
        id,
        peer_urls: vec![url.to_owned()],
    };
    assert_eq!(case.judge(relocate(2, "http://m2:1")), Ok(Step::Done));
    assert_eq!(
        case.judge(relocate(2, "http://m1:1")),
        Err(EtcdError::PeerUrlExists)
    );
    assert_eq!(
        case.judge(relocate(5, "http://x:1")),
        Err(EtcdError::MemberNotFound)
    );
    let Ok(Step::Write(ChangeMembers::SetNodes(moved))) = case.judge(relocate(2, "http://x:1"))
    else {
        panic!("it may move")
    };
    assert_eq!(moved[&2].peer_urls, ["http://x:1"]);
    assert_eq!(moved[&2].name, "m2");

    let announced = AnnounceRequest {
        name: "new".to_owned(),
        client_urls: vec!["http://new:2".to_owned()],
    };
    let Ok(Step::Write(ChangeMembers::SetNodes(described))) = describe(2, &announced, &case.view())
    else {
        panic!("it may be called so")
    };
    assert_eq!(described[&2].name, "new");
    assert_eq!(described[&2].peer_urls, ["http://m2:1"]);
    assert_eq!(
        describe(99, &announced, &case.view()),
        Err(EtcdError::MemberNotFound)
    );
}
