//! The user or namespace whose share a resource counts against.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

/// The sender of a request. Neither method may block.
pub trait Requester: Sync {
    /// `None` while authentication is off.
    fn user(&self) -> Option<&str>;

    /// Whether it has the root role. Without authentication, nobody has.
    fn is_root(&self) -> bool;
}

/// A user, or a namespace where no user is known. It means nothing to another process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Holder {
    /// A randomly keyed hash of the name.
    pub id: u64,
    /// Whether it may use root's reserve.
    pub is_root: bool,
}

impl Holder {
    /// The one holder of all that any reader can create in another's name, and that must not count against that name.
    pub const READERS: Self = Self {
        id: 0,
        is_root: false,
    };

    /// The holder of what a request in `namespace` creates.
    #[must_use]
    pub fn of(requester: &dyn Requester, namespace: &str) -> Self {
        Self {
            is_root: requester.is_root(),
            ..Self::named(requester.user().ok_or(namespace))
        }
    }

    /// A user that is not root.
    #[must_use]
    pub fn user(name: &str) -> Self {
        Self::named(Ok(name))
    }

    /// A namespace.
    #[must_use]
    pub fn namespace(name: &str) -> Self {
        Self::named(Err(name))
    }

    fn named(user_or_namespace: Result<&str, &str>) -> Self {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Self {
            id: KEY.hash_one(user_or_namespace),
            is_root: false,
        }
    }
}
