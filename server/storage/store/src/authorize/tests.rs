use quorate_auth::{Change, all_services};
use quorate_proto::authpb::Permission;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::log::{
    Amendment, AuthChange, Document, LeaseGrant, LeaseRevoke, RoleKeys, RoleServices, UserPassword,
    UserRole,
};
use quorate_proto::v1::ServicePermission;

use super::*;
use crate::error::EtcdError;
use crate::testing::{Fixture, put};

const DENIED: Option<EtcdError> = Some(EtcdError::Auth(AuthError::PermissionDenied));

fn by(user: &str, operates: Vec<ServiceScope>, op: Op) -> Op {
    Op::Attributed(Box::new(Attributed {
        user: user.to_owned(),
        generation: 0,
        command: Some(Box::new(Command { op: Some(op) })),
        operates,
        serial: Vec::new(),
    }))
}

fn as_server(op: Op) -> Op {
    by("", Vec::new(), op)
}

fn as_alice(op: Op) -> Op {
    by("alice", Vec::new(), op)
}

fn change(change: Change) -> Op {
    let change = Some(change);
    as_server(Op::Auth(AuthChange { change }))
}

fn keys() -> RoleKeys {
    RoleKeys {
        role: "alice".to_owned(),
        permission: Some(Permission {
            perm_type: 2,
            key: b"a".to_vec(),
            range_end: b"b".to_vec(),
        }),
    }
}

/// Alice may use the keys that start with "a", and operate the namespace "a". Authentication is still disabled.
fn prepared() -> Fixture {
    let fixture = Fixture::new();
    let mut changes = Vec::new();
    for name in ["root", "alice"] {
        let (user, role) = (name.to_owned(), name.to_owned());
        let new = UserPassword {
            user: user.clone(),
            ..UserPassword::default()
        };
        changes.extend([Change::AddUser(new), Change::AddRole(role.clone())]);
        changes.push(Change::GrantRole(UserRole { user, role }));
    }
    changes.push(Change::GrantKeys(keys()));
    changes.push(Change::GrantServices(RoleServices {
        role: "alice".to_owned(),
        permission: Some(ServicePermission {
            scope: Some(all_services("a")),
            operate: true,
            ..ServicePermission::default()
        }),
    }));
    for one in changes {
        fixture.propose(change(one)).unwrap();
    }
    fixture
}

fn enable() -> Op {
    change(Change::Enable(vec![1]))
}

fn errors(fixture: &Fixture, ops: Vec<Op>) -> Vec<Option<EtcdError>> {
    fixture.batch(ops).into_iter().map(Result::err).collect()
}

#[test]
fn a_write_is_checked_at_its_place_in_the_log() {
    let ops = vec![
        put("a", "1"),
        enable(),
        put("a", "2"),
        as_alice(put("a", "3")),
        as_alice(put("b", "4")),
        change(Change::RevokeKeys(keys())),
        as_alice(put("a", "5")),
        as_server(put("a", "6")),
    ];
    let anonymous = Some(EtcdError::Auth(AuthError::UserEmpty));
    let expected = [None, None, anonymous, None, DENIED, None, DENIED, None];
    let fixture = prepared();
    assert_eq!(errors(&fixture, ops), expected);
    assert_eq!(fixture.store.revision(), 4);
}

#[test]
fn a_v2_write_is_checked_for_each_kind_of_node_that_it_allows() {
    let set = |no_file, no_directory| {
        as_alice(Op::V2(Box::new(quorate_v2::V2Write {
            action: quorate_v2::V2Action::Set.into(),
            path: "/x/../file".to_owned(),
            no_file,
            no_directory,
            ..quorate_v2::V2Write::default()
        })))
    };
    let mut file = keys();
    file.permission = Some(Permission {
        perm_type: 2,
        key: b"/file".to_vec(),
        range_end: Vec::new(),
    });
    let ops = vec![
        enable(),
        change(Change::GrantKeys(file.clone())),
        set(false, true),
        set(false, false),
        set(true, true),
        change(Change::RevokeKeys(file)),
        set(false, true),
    ];
    let expected = [None, None, None, DENIED, DENIED, None, DENIED];
    let fixture = prepared();
    assert_eq!(errors(&fixture, ops), expected);
    assert_eq!(fixture.store.revision(), 2);
}

#[test]
fn a_lease_needs_the_right_to_write_all_its_keys() {
    let leased = |key: &str| {
        Op::Put(PutRequest {
            key: key.into(),
            lease: 1,
            ..PutRequest::default()
        })
    };
    let revoke = || Op::LeaseRevoke(LeaseRevoke { id: 1 });
    let grant = Op::LeaseGrant(LeaseGrant {
        id: 1,
        ttl_seconds: 9,
    });
    let ops = vec![
        enable(),
        as_alice(grant),
        as_alice(leased("a1")),
        as_server(leased("b")),
        as_alice(leased("a2")),
        as_alice(revoke()),
        as_server(revoke()),
    ];
    let expected = [None, None, None, None, DENIED, DENIED, None];
    assert_eq!(errors(&prepared(), ops), expected);
}

#[test]
fn an_amendment_needs_its_stated_rights_and_cannot_touch_users() {
    let fixture = prepared();
    fixture.propose(enable()).unwrap();
    let amend = |name: &str| {
        Op::Amend(Amendment {
            version: fixture.store.catalog().borrow().version(),
            put: vec![Document {
                name: name.to_owned(),
                content: Vec::new(),
            }],
            delete: Vec::new(),
        })
    };
    let operating = |namespaces: &[&str]| {
        let scopes = namespaces.iter().copied().map(all_services).collect();
        fixture
            .propose(by("alice", scopes, amend("override/x")))
            .err()
    };
    assert_eq!(operating(&["a"]), None);
    assert_eq!(operating(&["a", "b"]), DENIED);
    assert_eq!(operating(&["*"]), DENIED);
    assert_eq!(operating(&[]), DENIED);
    assert!(fixture.propose(as_server(amend("auth/settings"))).is_err());
    assert!(
        fixture
            .propose(as_server(as_alice(amend("override/x"))))
            .is_err()
    );
}

#[test]
fn users_survive_a_restart_and_reach_a_member_by_snapshot() {
    let from = prepared();
    from.propose(enable()).unwrap();
    let state = from.store.auth().state();
    assert!(state.is_enabled());
    let to = Fixture::new();
    let epoch = to.store.auth().epoch();
    let mut source = from.store.snapshot_for_member().unwrap();
    let mut incoming = to.store.receive().unwrap();
    while let Some(piece) = source.next_piece().unwrap() {
        incoming.write(&piece).unwrap();
    }
    drop(source);
    to.store.install(incoming.finish().unwrap()).unwrap();
    assert_ne!(to.store.auth().epoch(), epoch);
    assert_eq!(to.store.auth().state(), state);
    assert_eq!(to.reopened().store.auth().state(), state);
    assert_eq!(from.reopened().store.auth().state(), state);
}

#[test]
fn a_certificate_that_is_revoked_earlier_in_the_log_writes_nothing() {
    let fixture = prepared();
    fixture.propose(enable()).unwrap();
    let record = |name: &str, content: Vec<u8>| {
        let name = name.to_owned();
        let amendment = Amendment {
            version: fixture.store.catalog().borrow().version(),
            put: vec![Document { name, content }],
            delete: Vec::new(),
        };
        fixture.propose(as_server(Op::Amend(amendment))).unwrap();
    };
    let may_write = |user: &str, serial: Vec<u8>| {
        let Op::Attributed(mut attributed) = by(user, Vec::new(), put("a", "")) else {
            unreachable!()
        };
        attributed.serial = serial;
        fixture.propose(Op::Attributed(attributed)).is_ok()
    };
    const NOW_MS: u64 = 1_800_000_000_000;
    let issued = |at_ms, created| serial::new(Duration::from_millis(at_ms), created, [0; 8]);
    let created = fixture
        .store
        .auth()
        .state()
        .user("alice")
        .unwrap()
        .created();
    record(AUTHORITY, Vec::new());
    assert!(may_write("alice", vec![0x0a, 0xb1]) && may_write("root", issued(NOW_MS, 0)));
    record("revoked/0ab1", Vec::new());
    record(ROOT_REVOKED, NOW_MS.encode_to_vec());
    assert!(!may_write("alice", vec![0x0a, 0xb1]) && !may_write("root", issued(NOW_MS, 0)));
    assert!(may_write("root", issued(NOW_MS + 1, 0)));
    assert!(may_write("alice", issued(NOW_MS, created)));
    assert!(!may_write("alice", issued(NOW_MS, created - 1)));
}
