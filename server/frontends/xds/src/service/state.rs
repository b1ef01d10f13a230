//! A service at one moment, and its translations.

use super::memory::Account;
use quorate_xds::sidecar::{MTLS_METADATA, PLAIN_METADATA};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_service::{Charge, ServicePolicy};
use quorate_types::{Instance, InstanceStatus, ServiceKey};
use quorate_xds::Profile;
use quorate_xds::stream::Translated;
use tokio::sync::OnceCell;

use super::metrics::METRICS;
use super::shared::Shared;

/// A service with more instances, or a longer policy, is translated on a blocking thread.
const MAX_INLINE_INSTANCES: usize = 256;
const MAX_INLINE_POLICY_BYTES: usize = 2 << 10;

/// A translation that the first stream to need it makes, while the others wait.
pub(super) type SharedTranslation = Arc<OnceCell<(Arc<Translated>, Charge)>>;

pub(super) struct State {
    service: ServiceKey,
    pub(super) policy: Arc<ServicePolicy>,
    instances: Vec<Arc<Instance>>,
    /// How many instances take calls.
    pub(super) serving: usize,
    /// Whether an instance is behind a sidecar.
    pub(super) has_sidecar: bool,
    translations: Shared<Profile, OnceCell<(Arc<Translated>, Charge)>>,
    /// Indices of `instances`, for load reports.
    by_address: OnceLock<HashMap<SocketAddr, usize>>,
}

impl State {
    pub(super) fn new(
        service: ServiceKey,
        policy: Arc<ServicePolicy>,
        instances: Vec<Arc<Instance>>,
    ) -> Self {
        let is_serving = |one: &&Arc<Instance>| one.status == InstanceStatus::Up && one.weight > 0;
        Self {
            service,
            policy,
            serving: instances.iter().filter(is_serving).count(),
            has_sidecar: instances.iter().any(|one| {
                [MTLS_METADATA, PLAIN_METADATA]
                    .iter()
                    .any(|key| one.metadata.contains_key(*key))
            }),
            instances,
            translations: Shared::default(),
            by_address: OnceLock::new(),
        }
    }

    /// The resources for one profile. Others get the same ones for as long as the [`SharedTranslation`] is kept.
    pub(super) async fn translate(
        self: &Arc<Self>,
        profile: &Profile,
        account: &Account,
    ) -> Result<(SharedTranslation, Arc<Translated>), ServiceError> {
        let profile = profile.reduced(&self.policy.policy);
        let shared = self.translations.get_or_default(profile.clone());
        let making = shared.get_or_try_init(|| async {
            let is_small = self.instances.len() <= MAX_INLINE_INSTANCES
                && self.policy.document.len() <= MAX_INLINE_POLICY_BYTES;
            let translated = if is_small {
                self.translate_now(&profile)
            } else {
                let state = Arc::clone(self);
                away(move || Ok::<_, ServiceError>(state.translate_now(&profile))).await?
            };
            let charge = account.charge(translated.bytes()).map_err(from_error)?;
            Ok::<_, ServiceError>((translated, charge))
        });
        let translated = making.await?.0.clone();
        Ok((shared, translated))
    }

    fn translate_now(&self, profile: &Profile) -> Arc<Translated> {
        METRICS.translations.inc();
        let instances: Vec<&Instance> = self.instances.iter().map(|one| &**one).collect();
        let translation =
            quorate_xds::translate(&self.service, &self.policy.policy, &instances, profile);
        Arc::new(Translated::new(&self.service, translation))
    }

    /// The id of the instance at an address.
    pub(super) fn id_at(&self, address: SocketAddr) -> Option<&str> {
        let by_address = self.by_address.get_or_init(|| {
            let all = self.instances.iter().enumerate();
            all.filter_map(|(index, one)| Some((one.address.parse().ok()?, index)))
                .collect()
        });
        Some(&self.instances[*by_address.get(&address)?].id)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use quorate_server_service::{Holder, Pool};
    use quorate_types::ErrorCode;
    use quorate_xds::proto::core::Node;

    use super::*;

    #[test]
    fn a_translation_counts_once_against_a_share_until_its_last_stream_ends() {
        let profile = Profile::of(&Node::default()).unwrap();
        let state = |n: usize| {
            let service = ServiceKey::new("shop", &format!("s{n:03}")).unwrap();
            let instance = Arc::new(Instance::new("10.0.0.1:80"));
            Arc::new(State::new(service, Arc::default(), vec![instance]))
        };
        let pool = Pool::new(16 * state(0).translate_now(&profile).bytes());
        let translate = |state: &Arc<State>, user| {
            let account = Account {
                pool: pool.clone(),
                holder: Holder::user(user),
            };
            let made = state.translate(&profile, &account).now_or_never().unwrap();
            made.map(|(shared, _)| shared).map_err(|error| error.code())
        };
        let states = Vec::from_iter((0..20).map(state));
        let mut flood = Vec::from_iter(states.iter().map_while(|one| translate(one, "flood").ok()));
        assert_eq!(flood.len(), 16);
        assert_eq!(
            translate(&states[16], "flood").err(),
            Some(ErrorCode::ResourceExhausted)
        );
        let quiet = translate(&states[16], "quiet").unwrap();
        assert!(Arc::ptr_eq(
            &quiet,
            &translate(&states[16], "flood").unwrap()
        ));
        drop((quiet, flood.pop()));
        assert!(translate(&states[17], "flood").is_ok());
    }
}
