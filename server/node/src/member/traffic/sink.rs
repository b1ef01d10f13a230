//! Takes clients' reports and demands, as far as their rights go. An edge node passes them on to its upstream.

use std::sync::Weak;

use quorate_policy::{LimitKind, qualified_name};
use quorate_proto::v1::edge_client_report::Body;
use quorate_proto::v1::{EdgeClientReport, FleetDemand, LimitDemand, TrafficReport};
use quorate_registry::{Reporter, TrafficSink};
use quorate_traffic::{Demand, Report, Role, Source, service_key};
use quorate_types::ServiceKey;

use super::{Inner, Traffic, steady_ms};

/// A client that reports.
pub struct Client<'a> {
    /// Empty while authentication is off.
    pub user: &'a str,
    pub is_root: bool,
    /// The same on every node.
    pub id: &'a str,
    /// 0 without one.
    pub session: u64,
    /// The edge node that it is connected to, unless it is connected to this node.
    pub edge: Option<u64>,
    /// The service on whose behalf it says that it calls.
    pub caller: Option<&'a ServiceKey>,
    /// Whether it may report calls to a service.
    pub calls: &'a dyn Fn(&ServiceKey) -> bool,
    /// Whether it gets a service's policy, and so can enforce it.
    pub enforces: &'a dyn Fn(&ServiceKey) -> bool,
    pub may_register: &'a dyn Fn(&ServiceKey) -> bool,
}

/// Weak, because the registry holds it.
pub(super) struct Sink(pub(super) Weak<Inner>);

impl Sink {
    fn take(&self, from: &Reporter<'_>, body: Body) {
        let Some(traffic) = self.0.upgrade().map(Traffic) else {
            return;
        };
        let caller = from.caller();
        let client = Client {
            user: from.user().unwrap_or_default(),
            is_root: from.is_root(),
            id: from.client_id(),
            session: from.session(),
            edge: None,
            caller: caller.as_ref(),
            // A subscription needs the right to discover.
            calls: &|service| from.calls(service),
            enforces: &|service| from.calls(service) || from.provides(service),
            may_register: &|service| from.may_register(service),
        };
        if !client.user.is_empty() {
            traffic.note_lacks(from, &client, &body);
        }
        traffic.take(&client, body);
    }
}

impl TrafficSink for Sink {
    fn interval_ms(&self) -> u32 {
        let interval = self.0.upgrade().map(|inner| inner.timing.interval());
        interval.unwrap_or_default().as_millis() as u32
    }

    fn report(&self, from: &Reporter<'_>, report: TrafficReport) {
        self.take(from, Body::Traffic(report));
    }

    fn demand(&self, from: &Reporter<'_>, demand: FleetDemand) {
        self.take(from, Body::Demand(demand));
    }
}

impl Traffic {
    /// Takes a client's report or demand. It does not block.
    pub fn take(&self, from: &Client<'_>, body: Body) {
        match body {
            Body::Traffic(report) => self.take_report(from, report),
            Body::Demand(demand) => self.take_demand(from, demand),
        }
    }

    /// Tells a client and the policy's status of a report or a demand that has no effect, for lack of a right.
    fn note_lacks(&self, from: &Reporter<'_>, client: &Client<'_>, body: &Body) {
        let user = client.user;
        let as_provider = |service: &ServiceKey| {
            let lack = (!(client.may_register)(service)).then(|| {
                format!(
                    "fleet limits apply to this process alone, and its served requests are not counted: \
                     user {user} needs the right to register {service}"
                )
            });
            from.set_lack(service, true, lack);
        };
        let as_caller = |service: &ServiceKey| {
            let lack = (!self.is_witness(client, service)).then(|| {
                format!(
                    "calls to {service} count for no ejection, rollout or alert: user {user} needs the right to \
                     register that service, or a caller name that it may register and that the service admits"
                )
            });
            from.set_lack(service, false, lack);
        };
        match body {
            Body::Demand(demand) => {
                let services = demand.limits.iter();
                let services = services.filter_map(|limit| service_key(limit.service.as_ref()));
                services.for_each(|service| as_provider(&service));
            }
            Body::Traffic(report) => {
                for traffic in &report.services {
                    let Some(service) = service_key(traffic.service.as_ref()) else {
                        continue;
                    };
                    if !traffic.edges.is_empty() && self.depends_on_calls(&service) {
                        as_caller(&service);
                    }
                    if traffic.admitted > 0
                        || !traffic.admissions.is_empty()
                        || !traffic.served.is_empty()
                    {
                        as_provider(&service);
                    }
                }
            }
        }
    }

    /// Whether the service has a policy that acts on its callers' reports.
    fn depends_on_calls(&self, service: &ServiceKey) -> bool {
        self.0.registry.policy(service).is_some_and(|current| {
            let policy = &current.policy;
            let is_judged = policy.rollout.is_some() || policy.alerts != Default::default();
            is_judged || policy.fleet_ejection && **policy != Default::default()
        })
    }

    fn take_report(&self, from: &Client<'_>, report: TrafficReport) {
        let has_role = |service: &ServiceKey, role| match role {
            Role::Caller => (from.calls)(service),
            Role::Witness => self.is_witness(from, service),
            Role::Provider => from.is_provider(service),
        };
        let report = Report::check(report, from.caller, self.0.timing, has_role);
        match &self.0.upstream {
            Some(send) => send(from.wrap(Body::Traffic(report.into()))),
            None => self.0.collector.report(steady_ms(), from.source(), report),
        }
    }

    fn take_demand(&self, from: &Client<'_>, mut demand: FleetDemand) {
        let checked = |wire: &LimitDemand| {
            let service = service_key(wire.service.as_ref())?;
            let policy = self.0.registry.policy(&service)?;
            let mut limits = policy.policy.limits.iter();
            match limits.find(|limit| *limit.name == *wire.limit)?.kind {
                LimitKind::Rate {
                    per_second,
                    burst,
                    fleet: true,
                } if from.is_provider(&service) => Some(Demand {
                    service,
                    limit: wire.limit.clone(),
                    ratio: wire.per_second / per_second,
                    refused_ratio: wire.refused_per_second / per_second,
                    per_second,
                    burst,
                }),
                _ => None,
            }
        };
        if let Some(send) = &self.0.upstream {
            demand.limits.retain(|wire| checked(wire).is_some());
            return send(from.wrap(Body::Demand(demand)));
        }
        let (collector, now) = (&self.0.collector, steady_ms());
        collector.demand(now, from.source(), demand.limits.iter().filter_map(checked));
        if collector.has_newcomers(now) {
            self.0.newcomer.notify_one();
        }
    }

    /// The right to discover a service must not be enough to steer its traffic. A user who may register the service can
    /// steer it anyway, as can anybody while authentication is off. Any other user must own the name that it calls under,
    /// and the service's caller lists must permit that name.
    fn is_witness(&self, client: &Client<'_>, service: &ServiceKey) -> bool {
        let is_permitted = |caller: &ServiceKey| {
            let current = self.0.registry.policy(service);
            current.is_none_or(|one| one.policy.callers.permits(Some(&qualified_name(caller))))
        };
        let may_register = client.may_register;
        may_register(service)
            || client
                .caller
                .is_some_and(|caller| may_register(caller) && is_permitted(caller))
    }
}

impl Client<'_> {
    fn is_provider(&self, service: &ServiceKey) -> bool {
        (self.enforces)(service) && (self.may_register)(service)
    }

    fn source(&self) -> Source {
        let source = Source::new(self.user, self.id, self.session).of_root(self.is_root);
        self.edge.map_or(source, |edge| source.at_edge(edge))
    }

    fn wrap(&self, body: Body) -> EdgeClientReport {
        EdgeClientReport {
            user: self.user.to_owned(),
            client_id: self.id.to_owned(),
            session: self.session,
            caller: self.caller.map(Into::into),
            body: Some(body),
        }
    }
}
