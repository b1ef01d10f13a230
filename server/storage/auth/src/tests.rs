//! The model against a naive one that tests every key by itself, and its limits.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_proto::authpb::Permission;
use quorate_proto::log::{RoleKeys, RoleServices, ServiceIdentity, UserPassword, UserRole};
use quorate_proto::v1::{self, ServicePermission, ServiceScope};

use super::*;

fn add_user(user: &str) -> Change {
    Change::AddUser(UserPassword {
        user: user.to_owned(),
        password_hash: "hash".to_owned(),
    })
}

fn grant_role(user: &str, role: &str) -> Change {
    let (user, role) = (user.to_owned(), role.to_owned());
    Change::GrantRole(UserRole { user, role })
}

fn role_keys(role: &str, perm_type: i32, key: Vec<u8>, range_end: Vec<u8>) -> RoleKeys {
    RoleKeys {
        role: role.to_owned(),
        permission: Some(Permission {
            perm_type,
            key,
            range_end,
        }),
    }
}

fn identity(namespace: &str, name: &str) -> Change {
    Change::AddServiceIdentity(ServiceIdentity {
        service: Some(v1::ServiceKey {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }),
        password_hash: String::new(),
    })
}

fn after(state: AuthState, changes: impl IntoIterator<Item = Change>) -> AuthState {
    let step = |state: AuthState, change| state.apply(change).unwrap().0;
    changes.into_iter().fold(state, step)
}

fn enabled() -> AuthState {
    let enable = Change::Enable(vec![1]);
    let changes = [add_user(ROOT), grant_role(ROOT, ROOT), enable];
    after(AuthState::default(), changes)
}

fn certificate(name: &str) -> Actor<'_> {
    let generation = 0;
    Actor::User {
        name,
        generation,
        serial: &[],
    }
}

fn in_range(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        end => key >= start && key < end,
    }
}

/// Every key of up to three bytes from 0 to 2. Bounds have at most two, so any gap between them has one of these.
fn all_keys() -> Vec<Vec<u8>> {
    let digits = |length| (0..3u8.pow(length)).map(move |n| (length, n));
    let key = |(length, n): (u32, u8)| (0..length).map(|at| n / 3u8.pow(at) % 3).collect();
    (1..=3).flat_map(digits).map(key).collect()
}

fn range() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
    let key = |min| prop::collection::vec(0..3u8, min..3);
    (key(1), key(0))
}

fn change() -> impl Strategy<Value = Change> {
    let user = || prop::sample::select(vec!["a", "b", ROOT]);
    let role = || prop::sample::select(vec!["x", "y", ROOT]);
    let keys = || {
        (role(), 0..3, range()).prop_map(|(role, kind, (key, end))| role_keys(role, kind, key, end))
    };
    let services = || {
        let scope = ("|default|n|\\*", "s?t?", any::<bool>());
        (role(), scope, any::<[bool; 3]>()).prop_map(|(role, (namespace, name, prefix), rights)| {
            RoleServices {
                role: role.to_owned(),
                permission: Some(ServicePermission {
                    scope: Some(ServiceScope {
                        namespace,
                        name,
                        prefix,
                    }),
                    discover: rights[0],
                    register: rights[1],
                    operate: rights[2],
                    ..Default::default()
                }),
            }
        })
    };
    let pair = || {
        (user(), role()).prop_map(|(user, role)| UserRole {
            user: user.to_owned(),
            role: role.to_owned(),
        })
    };
    prop_oneof![
        4 => Just(Change::Enable(vec![1])),
        1 => Just(Change::Disable(true)),
        4 => user().prop_map(add_user),
        1 => user().prop_map(|user| Change::DeleteUser(user.to_owned())),
        1 => user().prop_map(|user| Change::ChangePassword(UserPassword {
            user: user.to_owned(),
            password_hash: "new".to_owned(),
        })),
        5 => pair().prop_map(Change::GrantRole),
        2 => pair().prop_map(Change::RevokeRole),
        4 => role().prop_map(|role| Change::AddRole(role.to_owned())),
        1 => role().prop_map(|role| Change::DeleteRole(role.to_owned())),
        16 => keys().prop_map(Change::GrantKeys),
        4 => keys().prop_map(Change::RevokeKeys),
        4 => services().prop_map(Change::GrantServices),
        2 => services().prop_map(Change::RevokeServices),
        1 => user().prop_map(|name| identity("", name)),
    ]
}

/// Compares a user's rights with what its permissions say about each key and service.
fn check_rights(state: &AuthState, name: &str, (start, end): &(Vec<u8>, Vec<u8>)) {
    let user = state.user(name).unwrap();
    let rights = state.rights(certificate(name)).unwrap();
    let has_all = !state.is_enabled() || user.has_role(ROOT);
    let roles = || user.roles().iter().filter_map(|role| state.role(role));
    for (access, excluded) in [(Access::Read, 1), (Access::Write, 0)] {
        let naive = |key: &Vec<u8>| {
            let mut granted = roles().flat_map(Role::keys);
            has_all
                || granted
                    .any(|own| own.perm_type != excluded && in_range(key, &own.key, &own.range_end))
        };
        let within = all_keys().into_iter();
        let within: BTreeSet<_> = within.filter(|key| in_range(key, start, end)).collect();
        let expected = within.iter().all(naive);
        assert_eq!(rights.may_access_all(access, &within), expected);
        // An empty range needs the right on its first key.
        assert_eq!(
            rights.may_access(access, start, end),
            expected && naive(start)
        );
    }
    for (namespace, service) in [("default", "s"), ("default", "st"), ("n", "t")] {
        let naive = roles().flat_map(Role::services).any(|own| {
            let scope = own.scope.as_ref().unwrap();
            own.register
                && ["*", namespace].contains(&&*scope.namespace)
                && (scope.name == service || scope.prefix && service.starts_with(&scope.name))
        });
        let allowed = rights.allows(namespace, service, ServiceRight::Register);
        assert_eq!(allowed, has_all || naive);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(17), ..ProptestConfig::default() })]

    #[test]
    fn any_history_keeps_the_invariants(steps in prop::collection::vec((change(), range()), 1..120)) {
        let (mut state, mut stored) = (enabled(), BTreeMap::new());
        // Rewrites root's document, so that `stored` is complete.
        let password = UserPassword { user: ROOT.to_owned(), password_hash: "h".to_owned() };
        let first = (Change::ChangePassword(password), (vec![0], Vec::new()));
        for (change, range) in [first].into_iter().chain(steps) {
            let enables = matches!(change, Change::Enable(_));
            let Ok((next, documents)) = state.apply(change) else { continue };
            let is_raised = !enables && !documents.is_empty();
            prop_assert_eq!(next.revision(), state.revision() + u64::from(is_raised));
            stored.extend(documents);
            let documents = stored.iter().filter_map(|(name, content)| Some((&**name, content.as_deref()?)));
            prop_assert_eq!(&AuthState::load(documents).unwrap(), &next);
            prop_assert!(!next.is_enabled() || next.user(ROOT).unwrap().has_role(ROOT));
            for name in next.user_names() {
                let roles = next.user(name).unwrap().roles();
                prop_assert!(roles.iter().all(|role| role == ROOT || next.role(role).is_some()));
                check_rights(&next, name, &range);
            }
            state = next;
        }
    }
}

#[test]
fn a_login_ends_with_a_new_password_or_a_new_user_of_that_name() {
    let state = after(enabled(), [add_user("a")]);
    let generation = state.user("a").unwrap().generation();
    let name = "a";
    let login = Actor::User {
        name,
        generation,
        serial: &[],
    };
    assert!(state.rights(login).is_ok());
    let password = Change::ChangePassword(UserPassword {
        user: "a".to_owned(),
        password_hash: "hash".to_owned(),
    });
    let again = vec![Change::DeleteUser("a".to_owned()), add_user("a")];
    for changes in [vec![password], again] {
        let state = after(state.clone(), changes);
        assert_eq!(state.rights(login).err(), Some(AuthError::InvalidToken));
        assert!(state.rights(certificate("a")).is_ok());
    }
}

#[test]
fn a_service_identity_can_be_repeated_but_takes_over_nothing() {
    let state = after(enabled(), [identity("n", "shop"), add_user("admin")]);
    let rights = state.rights(certificate("n/shop")).unwrap();
    assert!(rights.allows("n", "shop", ServiceRight::Register));
    assert!(!rights.allows("", "shop", ServiceRight::Register));
    assert!(rights.covers(&all_services("*"), ServiceRight::Discover));
    assert!(!rights.allows("n", "shop", ServiceRight::Operate));
    assert!(state.apply(identity("n", "shop")).unwrap().1.is_empty());
    let error = |change| state.apply(change).unwrap_err();
    assert_eq!(error(identity("", "n/shop")), AuthError::RoleExists);
    assert_eq!(error(identity("", "admin")), AuthError::UserExists);
    assert_eq!(error(identity("", ROOT)), AuthError::InvalidManagement);
}

#[test]
fn everything_that_grows_is_bounded() {
    let fill = |state: &AuthState, change: &dyn Fn(usize) -> Change| {
        let mut state = state.clone();
        for count in 0.. {
            match state.apply(change(count)) {
                Ok((next, _)) => state = next,
                Err(error) => return (state, count, error),
            }
        }
        unreachable!()
    };
    let (state, count, error) = fill(&AuthState::default(), &|n| add_user(&n.to_string()));
    assert_eq!((count, error), (MAX_USERS, AuthError::TooManyUsers));
    let (state, count, error) = fill(&state, &|n| Change::AddRole(n.to_string()));
    assert_eq!((count, error), (MAX_ROLES, AuthError::TooManyRoles));
    let (_, count, error) = fill(&state, &|n| grant_role("0", &n.to_string()));
    assert_eq!(
        (count, error),
        (MAX_ROLES_PER_USER, AuthError::TooManyGrants)
    );
    let grant = |role: usize, key| Change::GrantKeys(role_keys(&role.to_string(), 0, key, vec![]));
    let (_, count, error) = fill(&state, &|n| grant(0, n.to_be_bytes().to_vec()));
    assert_eq!(count, MAX_PERMISSIONS_PER_ROLE);
    assert_eq!(error, AuthError::TooManyPermissions);
    let (full, _, error) = fill(&state, &|n| grant(n, vec![1; MAX_KEY_BYTES]));
    assert_eq!(error, AuthError::TooLarge);
    assert!(full.apply(Change::DeleteRole("0".to_owned())).is_ok());
}

#[test]
fn unreadable_documents_do_not_load_as_an_open_cluster() {
    for name in ["auth/settings", "auth/user/a", "auth/other"] {
        let documents = [(name, &b"\xff"[..])];
        assert_eq!(AuthState::load(documents.into_iter()), Err(name));
    }
    let documents = [("auth/user/a", &b""[..])];
    assert_eq!(AuthState::load(documents.into_iter()), Err("auth/settings"));
}
