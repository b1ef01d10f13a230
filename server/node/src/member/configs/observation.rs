//! The listeners and the calls that a release is judged by.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures::future::try_join_all;
use quorate_proto::convert;
use quorate_proto::v1::{ConfigListenerState, ConfigRelease};
use quorate_rollout::releases::{Calls, Observation};
use quorate_server_base::clock::steady_ms;
use quorate_traffic::Period;
use quorate_types::{Error, ServiceKey, worker};

use crate::member::Member;

/// Of those that the chosen listeners have registered, so many are compared.
const MAX_SERVICES: usize = 32;

impl Member {
    /// `listeners` are from a census with the release's target.
    ///
    /// # Errors
    /// `Unavailable` if no replica of a service's traffic responds, unless a listener rejects the version.
    pub async fn observe_release(
        &self,
        key: &ServiceKey,
        release: &ConfigRelease,
        listeners: &[ConfigListenerState],
    ) -> Result<Observation, Error> {
        let rollout = release.rollout.clone().unwrap_or_default();
        let elapsed = self
            .configs()
            .stopwatches
            .lock()
            .read(key, &rollout, steady_ms());
        let steady_age_ms = elapsed
            .judged
            .min(rollout.plan.as_ref().map_or(0, |plan| plan.hold_ms))
            / 2;
        let mut seen = Observation {
            elapsed,
            ..Observation::default()
        };
        (seen.canary.expected, seen.stable.expected) =
            (release.expected_canary, release.expected_stable);
        let mut services = BTreeMap::<ServiceKey, HashMap<String, bool>>::new();
        for one in listeners {
            let has_version = one.version == rollout.number;
            if let Some(why) = one.rejection.as_ref().filter(|_| has_version) {
                // The message of an heir's listener may quote values that this document's readers may not see.
                seen.rejection.get_or_insert_with(|| match &one.document {
                    Some(own) if *own == key.into() => {
                        format!("a listener on {} has rejected it: {why}", one.host)
                    }
                    _ => format!(
                        "a listener on {} has rejected a document that inherits it",
                        one.host
                    ),
                });
            }
            if one.is_gone {
                continue;
            }
            let is_canary = has_version || quorate_documents::selection::is_chosen(release, one);
            let side = if is_canary {
                &mut seen.canary
            } else {
                &mut seen.stable
            };
            side.present += 1;
            side.in_force += u32::from(one.is_in_force && has_version == is_canary);
            side.steady += u32::from(one.age_ms >= steady_age_ms);
            for registered in &one.instances {
                if let (Ok(service), Some(instance)) = (
                    convert::service_key(registered.service.as_ref()),
                    &registered.instance,
                ) {
                    *services
                        .entry(service)
                        .or_default()
                        .entry(worker::endpoint_id(&instance.id).into_owned())
                        .or_default() |= has_version;
                }
            }
        }
        services.retain(|_, instances| instances.values().any(|has_version| *has_version));
        let period = Period::Within(Duration::from_millis(elapsed.judged));
        let calls =
            services
                .into_iter()
                .take(MAX_SERVICES)
                .map(|(service, instances)| async move {
                    let statistics =
                        Box::pin(self.traffic().recent_by_instance(&service, period)).await?;
                    Ok::<_, Error>(Calls {
                        statistics,
                        instances,
                    })
                });
        match try_join_all(calls).await {
            Err(error) if seen.rejection.is_none() => Err(error),
            calls => Ok(Observation {
                calls: calls.unwrap_or_default(),
                ..seen
            }),
        }
    }
}
