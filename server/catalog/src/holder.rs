//! Whose share a document counts against, and whether it depends on its user.

use prost::Message;
use quorate_auth::{Actor, AuthState, Rights, ServiceRight};
use quorate_proto::log::Document;
use quorate_proto::v1;
use quorate_store::Catalog;

/// A user, or a namespace where no user is known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Holder {
    User(String),
    Namespace(String),
}

impl Holder {
    /// An empty `user` is unknown.
    pub fn new(user: &str, namespace: &str) -> Self {
        match user {
            "" => Self::Namespace(namespace.to_owned()),
            user => Self::User(user.to_owned()),
        }
    }

    pub(crate) fn signer(signature: Option<v1::Signature>, namespace: &str) -> Self {
        match signature {
            Some(signature) if !signature.user.is_empty() => Self::User(signature.user),
            _ => Self::new("", namespace),
        }
    }

    /// Whether the holder is a user with the root role. Always false while authentication is off.
    pub fn is_root(&self, auth: &AuthState) -> bool {
        let Self::User(name) = self else { return false };
        auth.is_enabled() && rights(auth, name).is_some_and(|rights| rights.is_root())
    }
}

/// The user that stored a document whose message has no field for one. On disk.
///
/// These fields follow the message's own. So readers of the message skip them, and no listing has them. A release
/// that does not know them drops them when it rewrites the document.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Owner {
    /// Empty if unknown.
    #[prost(string, tag = "1000")]
    pub user: String,
    /// Set if the document goes with the user or its `register` right: the auth revision that added the user, which
    /// distinguishes it from a later one of the same name.
    #[prost(uint64, optional, tag = "1001")]
    bound_to: Option<u64>,
    /// With `bound_to`: when the cluster was last promoted, or 0. A standby has users of its own, so a binding from
    /// before a promotion says nothing about them.
    #[prost(uint64, tag = "1002")]
    promoted_at_ms: u64,
}

impl Owner {
    /// The owner of a document that outlasts its user.
    pub fn named(user: &str) -> Self {
        Self {
            user: user.to_owned(),
            ..Self::default()
        }
    }

    /// The owner of an instance that a user registers. It outlasts the user only if that may operate the service.
    pub fn registering(catalog: &Catalog, user: &str, namespace: &str, service: &str) -> Self {
        let (auth, owner) = (catalog.auth(), Self::named(user));
        let may_operate = allows(auth, user, (namespace, service), ServiceRight::Operate);
        if may_operate {
            owner
        } else {
            owner.bound(catalog)
        }
    }

    /// Whether an instance must go.
    pub(crate) fn has_lapsed(&self, catalog: &Catalog, service: (&str, &str)) -> bool {
        let auth = catalog.auth();
        let may_register = || {
            auth.user(&self.user).map(|user| user.created()) == self.bound_to
                && allows(auth, &self.user, service, ServiceRight::Register)
        };
        self.bound_to.is_some()
            && !self.is_inherited(catalog)
            && auth.is_enabled()
            && !may_register()
    }

    /// The owner of an instance from before a promotion, once this cluster has a user of that name with the right.
    pub(crate) fn adopted(self, catalog: &Catalog, service: (&str, &str)) -> Option<Self> {
        let auth = catalog.auth();
        let is_known = self.is_inherited(catalog)
            && auth.is_enabled()
            && allows(auth, &self.user, service, ServiceRight::Register);
        is_known.then(|| self.bound(catalog))
    }

    fn is_inherited(&self, catalog: &Catalog) -> bool {
        self.bound_to.is_some() && self.promoted_at_ms != catalog.standby().since_ms
    }

    fn bound(self, catalog: &Catalog) -> Self {
        Self {
            bound_to: catalog.auth().user(&self.user).map(|user| user.created()),
            promoted_at_ms: catalog.standby().since_ms,
            user: self.user,
        }
    }

    pub(crate) fn of(content: &[u8]) -> Self {
        Self::decode(content).unwrap_or_default()
    }

    /// A document that belongs to this owner.
    pub(crate) fn document(&self, name: String, content: &impl Message) -> Document {
        let mut document = crate::catalog::document(name, content);
        self.append_to(&mut document);
        document
    }

    pub(crate) fn append_to(&self, document: &mut Document) {
        document.content.extend(self.encode_to_vec());
    }

    /// The holder of a document with an owner.
    pub(crate) fn holder(name: &str, content: &[u8]) -> Holder {
        Holder::new(&Self::of(content).user, namespace_in(name))
    }
}

/// The namespace of a document that is named `DIRECTORY/NAMESPACE ...`. A namespace can have slashes.
pub(crate) fn namespace_in(name: &str) -> &str {
    let (_, rest) = name.split_once('/').unwrap_or_default();
    rest.split(' ').next().unwrap_or_default()
}

fn allows(
    auth: &AuthState,
    user: &str,
    (namespace, service): (&str, &str),
    right: ServiceRight,
) -> bool {
    rights(auth, user).is_some_and(|rights| rights.allows(namespace, service, right))
}

/// A user's rights, whatever its credentials.
fn rights<'a>(auth: &'a AuthState, name: &str) -> Option<Rights<'a>> {
    let actor = Actor::User {
        name,
        generation: 0,
        serial: &[],
    };
    auth.rights(actor).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_owner_is_read_and_leaves_its_message_as_it_is() {
        let stored = b"\x0a\x05\x12\x03web\xc2\x3e\x04shop\xc8\x3e\x07\xd0\x3e\x09";
        let owner = Owner::of(stored);
        assert_eq!((&*owner.user, owner.bound_to), ("shop", Some(7)));
        assert_eq!(owner.promoted_at_ms, 9);
        let message = v1::PersistentInstance::decode(&stored[..]).unwrap();
        assert_eq!(message.encode_to_vec(), stored[..7]);
        assert_eq!(Owner::of(&stored[..7]), Owner::default());
    }
}
