//! The operations on a service that only Nacos's API has.

use quorate_auth::Actor;
use quorate_auth::ServiceRight::{self, Discover, Operate};
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::catalog::{self, NACOS_AUTHOR};
use quorate_server_catalog::holder::Holder;
use quorate_server_node::member::policy_census;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use crate::{Caller, Service, audit};

type Plan<'a> = dyn Fn(&Catalog, &v1::Signature) -> Result<Option<Amendment>, Error> + Sync + 'a;

impl Service {
    /// Commits the change of one service's documents that `plan` derives from the newest catalog, with an audit record.
    pub async fn amend_nacos_service(
        &self,
        caller: &Caller,
        (service, right): (&ServiceKey, ServiceRight),
        action: &str,
        plan: &Plan<'_>,
    ) -> Result<(), ServiceError> {
        let ((admin, user), permitted) = (self.admit_operator(caller)?, self.permit(caller)?);
        permitted.require(service, right)?;
        let member = &admin.member;
        member.require_quorum().await?;
        let by = NACOS_AUTHOR.to_owned();
        let signature = v1::Signature {
            by,
            ..audit::signed(None, &user)
        };
        let holder = Holder::new(&signature.user, service.namespace());
        let mut turn = member.catalog_turn(Some(holder)).await;
        loop {
            let catalog = member.catalog();
            // The users and roles are in the catalog too, so the amendment fails if a right has changed since.
            permitted.require_in(&catalog, service, right)?;
            let Some(amendment) = plan(&catalog, &signature)? else {
                return Ok(());
            };
            let amendment = catalog::audited(&catalog, amendment, action.to_owned(), &signature)?;
            if turn.amend(Actor::Server, Vec::new(), amendment).await? {
                audit::log(action, &signature);
                return Ok(());
            }
        }
    }

    /// Whether this member remembers that a service has had an instance. Read the service first.
    pub fn was_registered(&self, caller: &Caller, service: &ServiceKey) -> Result<bool, Error> {
        let (admin, user) = self.admit_operator(caller)?;
        user.require(service, Discover)?;
        Ok(admin.registry.was_registered(service))
    }

    /// The number of a service's subscribers on all nodes, and up to 100 of them.
    pub async fn subscribers(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<(u32, Vec<v1::PolicyLaggard>), Error> {
        let (admin, user) = self.admit_operator(caller)?;
        user.require(service, Discover)?;
        // A census names the clients that lack a revision, and none has this one.
        let request = v1::PolicyCensusRequest {
            service: Some(service.into()),
            revision: u64::MAX,
        };
        let mut census = policy_census::collect(&admin.member, &request).await;
        // A service's callers must not learn each other's names and addresses.
        let sees_all = user.require(service, Operate).is_ok();
        census
            .laggards
            .retain(|one| !one.is_provider && (sees_all || user.may_discover(one.caller.as_ref())));
        Ok((census.callers.unwrap_or_default().total, census.laggards))
    }
}
