//! Reserves a bridge's name in the whole cluster. It marks the copies in the old registry, which may have no
//! namespaces, so two bridges with one name would remove each other's.

use quorate::kv::{Compare, Op, Txn};
use quorate::{Error, ErrorCode};

use super::Bridge;

impl Bridge<'_> {
    fn name_key(&self) -> String {
        format!("/_quorate/bridge/names/{}", self.name)
    }

    /// The arguments that every command for this name must have.
    fn holder(&self) -> String {
        let kind = self.kind.title().to_ascii_lowercase();
        format!("{kind} --namespace {}", self.namespace())
    }

    /// Reserves the name, unless this bridge has it already.
    pub(super) async fn reserve_name(&self) -> Result<(), Error> {
        let reserve = Txn::new()
            .when([Compare::missing(self.name_key())])
            .then([Op::put(self.name_key(), self.holder())]);
        self.context.client.txn(reserve).await?;
        self.check_name().await.map(drop)
    }

    /// Returns whether the name is reserved.
    ///
    /// # Errors
    /// `InvalidArgument` if another bridge has it.
    pub(super) async fn check_name(&self) -> Result<bool, Error> {
        match self.context.client.get(self.name_key()).await? {
            Some(found) if found.value != self.holder() => {
                let (name, holder) = (&self.name, String::from_utf8_lossy(&found.value));
                let why = format!(
                    "the name {name} belongs to another bridge; use another --name, or end that one with 'quorate \
                     bridge remove {holder} --name {name}'"
                );
                Err(Error::new(ErrorCode::InvalidArgument, why))
            }
            found => Ok(found.is_some()),
        }
    }

    pub(super) async fn release_name(&self) -> Result<(), Error> {
        self.context.client.delete(self.name_key()).await.map(drop)
    }
}
