//! The listeners and the calls that a release is judged by.

use futures::future::try_join_all;
use quorate_proto::v1::{ConfigCensus, ConfigRelease};
use quorate_rollout::releases::Observation;
use quorate_server_base::clock::{now_ms, steady_ms};
use quorate_traffic::Period;
use quorate_types::{Error, ServiceKey};

use crate::member::Member;

impl Member {
    /// `census` is one with the release's target and the history.
    ///
    /// # Errors
    /// `Unavailable` if no replica of a service's traffic responds, unless a listener rejects the version.
    pub async fn observe_release(
        &self,
        key: &ServiceKey,
        release: &ConfigRelease,
        census: ConfigCensus,
    ) -> Result<Observation, Error> {
        let rollout = release.rollout.clone().unwrap_or_default();
        let is_rejected = census
            .listeners
            .iter()
            .any(|one| one.version == rollout.number && one.rejection.is_some());
        let mut seen = Observation {
            elapsed: self
                .configs()
                .stopwatches
                .lock()
                .read(key, &rollout, steady_ms()),
            interval_ms: self.traffic().interval().as_millis() as u64,
            now_ms: now_ms(),
            census,
            ..Observation::default()
        };
        let (services, period) = seen.services(release);
        let calls = services.into_iter().map(|service| async move {
            let statistics = Box::pin(
                self.traffic()
                    .recent_by_instance(&service, Period::Within(period)),
            )
            .await?;
            Ok::<_, Error>((service, statistics))
        });
        match try_join_all(calls).await {
            Err(error) if !is_rejected => return Err(error),
            calls => seen.calls.extend(calls.unwrap_or_default()),
        }
        Ok(seen)
    }
}
