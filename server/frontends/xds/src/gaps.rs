//! The parts of a policy, and the instances, that xDS clients cannot use: for `policy explain` and `policy status`.

use quorate_policy::Policy;
use quorate_proto::v1::PolicyStep;
use quorate_server_service::PolicyGaps;
use quorate_types::{Instance, ServiceKey};
use quorate_xds::clients::{ENVOY_STAGE, GRPC_STAGE, SIDECAR_STAGE};
use quorate_xds::{Dialect, Profile, gaps, ignored_by_caller, proxy, translate};

/// For the census. The only xDS client that provides a service is a sidecar.
pub(crate) fn of_client(dialect: Dialect) -> &'static PolicyGaps {
    static ENVOY: PolicyGaps = PolicyGaps {
        caller: |policy| ignored_by_caller(policy, Dialect::Envoy),
        provider: |policy| (proxy::unenforced(policy).into_iter().map(|gap| gap.0)).collect(),
    };
    static GRPC: PolicyGaps = PolicyGaps {
        caller: |policy| ignored_by_caller(policy, Dialect::Grpc),
        provider: |_| Vec::new(),
    };
    match dialect {
        Dialect::Envoy => &ENVOY,
        Dialect::Grpc => &GRPC,
    }
}

/// Each text starts with the field's path in the document, or with `instances` or `lanes`.
pub(super) fn steps(
    service: &ServiceKey,
    policy: &Policy,
    instances: &[Instance],
) -> Vec<PolicyStep> {
    let instances: Vec<_> = instances.iter().collect();
    let step = |stage: &str, text| PolicyStep {
        stage: stage.to_owned(),
        text,
    };
    let mut steps = Vec::new();
    for (dialect, stage) in [(Dialect::Envoy, ENVOY_STAGE), (Dialect::Grpc, GRPC_STAGE)] {
        let profile = Profile {
            dialect,
            caller: None,
            zone: None,
            mtls: false,
        };
        let fields = gaps(policy, dialect).into_iter();
        let fields = fields.map(|gap| format!("{}: {}", gap.field, gap.reason));
        let texts = fields.chain(translate(service, policy, &instances, &profile).omitted);
        steps.extend(texts.map(|text| step(stage, text)));
    }
    for (field, reason) in proxy::unenforced(policy) {
        steps.push(step(SIDECAR_STAGE, format!("{field}: {reason}")));
    }
    steps
}
