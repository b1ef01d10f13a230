//! Decides whether a member may discard its files for a repair. Pure.
//!
//! Equal IDs prove nothing: initial members that have all lost their volumes bootstrap again, with the IDs that their flags
//! give. The marks do: two directories that have exchanged messages have the same history.

use quorate_proto::v1::{History, IdentifyResponse};
use quorate_server_data_dir::{Origin, Predecessor};

use super::joining;

/// `known` and `theirs` are the responses of one running member, and `own` are this server's peer URLs.
pub(super) fn may_discard(
    old: &Predecessor,
    known: &IdentifyResponse,
    theirs: &History,
    own: &[String],
) -> bool {
    let knows_us = (theirs.recipient).is_some_and(|mark| mark.directory == old.identity.created_ms);
    let is_known =
        (old.marks.get(&known.member_id)).is_some_and(|mark| mark.directory == theirs.directory);
    knows_us || is_known || has_committed_nothing(old) || was_removed_by_operator(old, known, own)
}

/// Whether the directory began empty, and has never met enough members to commit an entry.
fn has_committed_nothing(old: &Predecessor) -> bool {
    let others_in_quorum = match old.identity.origin() {
        Origin::Alone => 0,
        Origin::Together(founders) => founders.len() / 2,
        Origin::Joined => 1,
    };
    // The marks are saved on a best-effort basis, so the cluster version must agree.
    old.marks.len() < others_in_quorum
        && old.identity.cluster_version() == 0
        && old.identity.restored_from.is_none()
}

/// A cluster with this ID has had every initial member, but need never have heard of a later one. A repair leaves a
/// successor at the address, which has a name, unlike a member that an operator has added.
fn was_removed_by_operator(old: &Predecessor, known: &IdentifyResponse, own: &[String]) -> bool {
    matches!(old.identity.origin(), Origin::Together(_))
        && (known.members.iter()).all(|member| member.id != old.identity.member_id.0)
        && joining::find_at(known, own).is_none_or(|member| member.name.is_empty())
}

#[cfg(test)]
mod tests {
    use quorate_proto::log::Member;
    use quorate_proto::v1::LogMark;
    use quorate_server_config::InitialMember;
    use quorate_server_data_dir::{Identity, InitialCluster, Mark};

    use super::*;

    /// The responder is member 9, and its directory is 90.
    const RESPONDER: (u64, u64) = (9, 90);
    const EMPTIED_RESPONDER: (u64, u64) = (9, 91);

    fn founder_of(count: u16) -> Identity {
        let members = (1..=count).map(|number| format!("m{number}=h:{number}").parse().unwrap());
        let members: Vec<InitialMember> = members.collect();
        InitialCluster::new(&members, "m1", "").unwrap().identity()
    }

    /// `here` is the ID and the name of the member at this server's address.
    fn allows(
        identity: &Identity,
        met: &[(u64, u64)],
        known_directory: Option<u64>,
        here: Option<(u64, &str)>,
    ) -> bool {
        let own = vec!["http://h:1".to_owned()];
        let mark = |&(id, directory)| {
            (
                id,
                Mark {
                    directory,
                    records: 1,
                },
            )
        };
        let old = Predecessor {
            identity: identity.clone(),
            marks: met.iter().map(mark).collect(),
        };
        let member = |(id, name): (u64, &str)| Member {
            id,
            name: name.to_owned(),
            peer_urls: own.clone(),
            ..Member::default()
        };
        let known = IdentifyResponse {
            member_id: RESPONDER.0,
            members: here.map(member).into_iter().collect(),
            ..IdentifyResponse::default()
        };
        let theirs = History {
            directory: RESPONDER.1,
            recipient: known_directory.map(|directory| LogMark {
                directory,
                records: 1,
            }),
            ..History::default()
        };
        may_discard(&old, &known, &theirs, &own)
    }

    #[test]
    fn the_mark_of_either_side_is_proof_and_an_id_is_none() {
        for old in [founder_of(3), Identity::joined(7, None), Identity::random()] {
            let (here, own) = (Some((old.member_id.0, "m1")), old.created_ms);
            assert!(allows(&old, &[RESPONDER], None, here));
            assert!(allows(&old, &[(8, 80)], Some(own), here));
            assert!(!allows(&old, &[EMPTIED_RESPONDER], None, here));
            assert!(!allows(&old, &[EMPTIED_RESPONDER], Some(own + 1), here));
        }
    }

    #[test]
    fn a_directory_that_never_had_a_quorum_has_nothing_to_lose() {
        let here = Some((5, "m1"));
        assert!(allows(&founder_of(3), &[], None, here));
        assert!(allows(&founder_of(5), &[(8, 80)], None, here));
        assert!(!allows(&founder_of(5), &[(8, 80), (7, 70)], None, here));
        assert!(!allows(&Identity::random(), &[], None, here));
        let mut restored = founder_of(3);
        restored.restored_from = Some(1);
        assert!(!allows(&restored, &[], None, here));
    }

    #[test]
    fn only_the_absence_of_an_initial_member_shows_its_removal() {
        let met = [EMPTIED_RESPONDER];
        assert!(allows(&founder_of(3), &met, None, None));
        assert!(allows(&founder_of(3), &met, None, Some((5, ""))));
        assert!(!allows(&founder_of(3), &met, None, Some((5, "m1"))));
        assert!(!allows(&Identity::joined(7, None), &met, None, None));
    }
}
