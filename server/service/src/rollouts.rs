//! `quorate.v1.Rollouts`: operators' changes of rollouts, and their status.

use quorate_auth::ServiceRight;
use quorate_proto::convert;
use quorate_proto::v1::{self, Rollout, RolloutAction};
use quorate_rollout::{Outcome, Side};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::{catalog, policies, rollouts};

use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::admin::Admin;
use super::registry_admission::{ALL_NAMESPACES, User, scope_of};
use super::{Caller, Service, audit};
use crate::registry_admission::or_default;

impl Service {
    pub async fn change_rollout(
        &self,
        caller: &Caller,
        request: v1::ChangeRolloutRequest,
    ) -> Result<Rollout, ServiceError> {
        self.change_rollout_at(caller, request, None).await
    }

    /// With `if_step`, which counts from 1, changes the rollout only if it is at that step.
    pub async fn change_rollout_at(
        &self,
        caller: &Caller,
        request: v1::ChangeRolloutRequest,
        if_step: Option<u32>,
    ) -> Result<Rollout, ServiceError> {
        let (admin, user, service) =
            self.admit_rollout(caller, request.service.as_ref(), ServiceRight::Operate)?;
        let action = request.action();
        let signature = audit::signed(request.signature, &user);
        catalog::check_signature(&signature)?;
        self.catch_up().await;
        if action == RolloutAction::Start {
            Box::pin(require_canary(admin, &service)).await?;
        }
        let current = current(&admin.member.catalog(), &service, action, signature.at_ms);
        let mut warnings = Box::pin(warnings(admin, &service, &current.unwrap_or_default())).await;
        warnings.retain(|warning| warning.action() == action);
        let scope = scope_of(service.namespace(), service.name());
        let change = |catalog: &Catalog| {
            if let Some(step) = if_step {
                require_step(catalog, &service, step)?;
            }
            let next = changed(catalog, &service, action, &signature)?;
            let amendment = rollouts::put(catalog, &service, &next)?;
            let verb = quorate_rollout::action_name(action).replace('_', " --");
            let (number, percent) = (next.number, next.percent.unwrap_or(0));
            let record = format!("rollout {verb}: number {number} of {service}, now at {percent}%");
            let amendment = catalog::audited(catalog, amendment, record, &signature)?;
            Ok((Some(amendment), next))
        };
        let change = |catalog: Catalog| std::future::ready(change(&catalog).map_err(from_error));
        let next = admin.amend_all(&user, vec![scope], change).await?;
        Ok(Rollout { warnings, ..next })
    }

    pub async fn get_rollout(
        &self,
        caller: &Caller,
        request: v1::GetRolloutRequest,
    ) -> Result<Rollout, ServiceError> {
        let (admin, _, service) =
            self.admit_rollout(caller, request.service.as_ref(), ServiceRight::Discover)?;
        self.catch_up().await;
        let rollout = rollouts::get(&admin.member.catalog(), &service, now_ms());
        let mut rollout = rollout.ok_or_else(|| from_error(no_rollout(&service)))?;
        rollout.warnings = Box::pin(warnings(admin, &service, &rollout)).await;
        if !quorate_rollout::is_active(&rollout) {
            return Ok(rollout);
        }
        if admin.member.catalog().is_standby() || !admin.member.has_leader() {
            "on hold: the cluster is a standby, or has no leader".clone_into(&mut rollout.reason);
            return Ok(rollout);
        }
        match Box::pin(admin.member.observe(&service, &rollout)).await {
            // Its `looking_ms` is 0: only the leader's own look decides that a wait is over.
            Ok(observation) => {
                if let Outcome::Waiting(live) =
                    quorate_rollout::look(&rollout, &observation, now_ms())
                {
                    rollout = live;
                }
            }
            Err(error) => rollout.reason = format!("waiting: {error}"),
        }
        Ok(rollout)
    }

    pub async fn list_rollouts(
        &self,
        caller: &Caller,
        request: v1::ListRolloutsRequest,
    ) -> Result<v1::ListRolloutsResponse, ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        let namespace = or_default(&request.namespace);
        let filtered = user.admit_listing(namespace)?;
        self.catch_up().await;
        let catalog = admin.member.catalog();
        let listed = rollouts::all(&catalog).filter(|(service, rollout)| {
            [ALL_NAMESPACES, service.namespace()].contains(&namespace)
                && (!filtered || user.may_discover(rollout.service.as_ref()))
        });
        let rollouts = listed.map(|(service, rollout)| Rollout {
            events: Vec::new(),
            ..rollouts::released(&catalog, &service, &rollout, now_ms()).unwrap_or(rollout)
        });
        let rollouts = rollouts.collect();
        Ok(v1::ListRolloutsResponse { rollouts, filtered })
    }

    fn admit_rollout(
        &self,
        caller: &Caller,
        service: Option<&v1::ServiceKey>,
        right: ServiceRight,
    ) -> Result<(&Admin, User, ServiceKey), ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        let service = convert::service_key(service)?;
        user.require(&service, right)?;
        Ok((admin, user, service))
    }
}

fn require_step(catalog: &Catalog, service: &ServiceKey, expected: u32) -> Result<(), Error> {
    let rollout = rollouts::stored(catalog, service).ok_or_else(|| no_rollout(service))?;
    let step = rollout.step + 1;
    if step == expected {
        return Ok(());
    }
    let why = format!(
        "the rollout of {service} is at step {step}, not {expected}; read it again, and repeat the action if it is still right"
    );
    Err(Error::new(ErrorCode::Conflict, why))
}

/// The rollout that an action applies to.
fn current(
    catalog: &Catalog,
    service: &ServiceKey,
    action: RolloutAction,
    now_ms: u64,
) -> Option<Rollout> {
    let mut current = rollouts::get(catalog, service, now_ms);
    // A mirror copies a split but not its rollout. After a failover, it must still be possible to abort.
    if action == RolloutAction::Abort
        && current.as_ref().is_none_or(|known| known.percent.is_none())
        && let Some(split) = policies::split(catalog, service)
    {
        current = Some(Rollout {
            service: Some(service.into()),
            number: current.map_or(0, |known| known.number) + 1,
            percent: Some(split.percent),
            plan: Some(v1::RolloutPlan {
                route: split.route,
                subset: split.subset,
                steps: vec![split.percent],
                ..Default::default()
            }),
            ..Default::default()
        });
    }
    current
}

fn changed(
    catalog: &Catalog,
    service: &ServiceKey,
    action: RolloutAction,
    signature: &v1::Signature,
) -> Result<Rollout, Error> {
    if catalog.is_standby() {
        let why = "this cluster is a standby; change the rollout at the primary, or see 'quorate standby promote'";
        return Err(Error::new(ErrorCode::FailedPrecondition, why));
    }
    let current = current(catalog, service, action, signature.at_ms);
    if action != RolloutAction::Start {
        return quorate_rollout::act(
            &current.ok_or_else(|| no_rollout(service))?,
            action,
            signature,
        );
    }
    let effective = policies::merged(catalog, service).ok_or_else(|| {
        let why = format!("service {service} has no policy; apply one with a 'rollout' section");
        Error::new(ErrorCode::NotFound, why)
    })?;
    quorate_rollout::start(service, effective.policy(), current.as_ref(), signature)
}

/// A rollout to an empty subset would only be rolled back, or at 100% succeed without a single call.
async fn require_canary(admin: &Admin, service: &ServiceKey) -> Result<(), Error> {
    let effective = policies::merged(&admin.member.catalog(), service);
    if let Some(policy) = effective.as_ref().map(quorate_policy::Effective::policy)
        && let Some(rollout) = &policy.rollout
        && let names = (&*rollout.route, &*rollout.subset)
        && admin.member.rollout_targets(service, names).await.canary == Side::Missing
    {
        let why = format!(
            "no instance of {service} in the subset {} can take calls; start one, and check its labels, status, weight \
             and overrides with 'quorate instances'",
            rollout.subset
        );
        return Err(Error::new(ErrorCode::FailedPrecondition, why));
    }
    Ok(())
}

async fn warnings(
    admin: &Admin,
    service: &ServiceKey,
    rollout: &Rollout,
) -> Vec<v1::RolloutWarning> {
    let Some(plan) = rollout.plan.as_ref().filter(|_| rollout.percent.is_some()) else {
        return Vec::new();
    };
    let targets = admin
        .member
        .rollout_targets(service, (&plan.route, &plan.subset));
    targets.await.warnings(rollout)
}

fn no_rollout(service: &ServiceKey) -> Error {
    let why = format!("service {service} has no rollout; 'quorate rollout start' begins one");
    Error::new(ErrorCode::NotFound, why)
}
