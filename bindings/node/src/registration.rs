//! A registration that is kept alive.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures::StreamExt;
use napi::bindgen_prelude::PromiseRaw;
use napi::{Env, sys};
use napi_derive::napi;
use quorate::{InstanceUpdate, Registered};
use quorate_bridge::serving::{Listed, hold};

use crate::arguments::{self, Text};
use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::{Result, raise};
use crate::held::held;
use crate::options::texts;
use crate::stream::Stream;

/// What changes of a registered instance.
#[napi(object, object_to_js = false)]
pub struct InstanceChange {
    /// Whether it wants calls.
    #[napi(ts_type = "InstanceStatus")]
    pub status: Option<String>,
    /// Its share of the calls, 0 to 65535.
    pub weight: Option<f64>,
    /// Replaces all labels.
    #[napi(ts_type = "Record<string, string>")]
    pub metadata: Option<BTreeMap<String, Text>>,
}

/// A registered instance.
#[napi]
pub struct Registration {
    id: String,
    namespace: String,
    service: String,
    address: String,
    warning: Option<String>,
    holding: Listed,
    deliveries: Rc<Deliveries>,
}
held!(Registration, holding, deregister: Registered::deregister);

impl IntoJs for Registered {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        Listed::new(hold(self)).into_js(env)
    }
}

impl IntoJs for Listed {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let deliveries = Deliveries::of(env)?;
        let registration = self.ask(|registered| Registration {
            id: registered.id().to_owned(),
            namespace: registered.service().namespace().to_owned(),
            service: registered.service().name().to_owned(),
            address: registered.address().to_owned(),
            warning: registered.warning().map(str::to_owned),
            holding: self.clone(),
            deliveries,
        });
        give(env, registration.map_err(raise)?)
    }
}

#[napi]
impl Registration {
    /// The instance's id.
    #[napi(getter)]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The service's namespace.
    #[napi(getter)]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The service's name.
    #[napi(getter)]
    pub fn service(&self) -> &str {
        &self.service
    }

    /// Where it is called.
    #[napi(getter)]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Why consumers may be unable to call the address, and the fix.
    #[napi(getter)]
    pub fn warning(&self) -> Option<String> {
        self.warning.clone()
    }

    /// The record's revision; 0 once it was deregistered.
    #[napi]
    pub fn revision(&self) -> Result<f64> {
        let revision = self.holding.ask(Registered::revision).map_err(raise)?;
        Ok(crate::values::number(revision.unwrap_or(0)))
    }

    /// Why somebody else removed it, if so.
    #[napi(ts_return_type = "RemovalReason | null")]
    pub fn evicted(&self) -> Result<Option<&'static str>> {
        let reason = self.holding.ask(Registered::evicted).map_err(raise)?;
        Ok(reason.flatten().map(|reason| reason.name()))
    }

    /// The questions whether it is healthy.
    #[napi]
    pub fn checks(&self, interval_ms: f64) -> Result<Stream> {
        let interval = arguments::milliseconds(interval_ms)?;
        let checks = self.holding.checks(interval).map_err(raise)?;
        Ok(Stream::new(&self.deliveries, checks.map(Ok)))
    }

    /// Changes what is given.
    #[napi]
    pub fn update<'env>(
        &self,
        env: &'env Env,
        change: InstanceChange,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let update = InstanceUpdate {
            status: change.status.map(arguments::status).transpose()?,
            weight: change.weight.map(arguments::weight).transpose()?,
            metadata: change.metadata.map(texts),
        };
        let gone = format!("instance \"{}\" was already deregistered", self.id);
        let updated = self.holding.update(update, gone);
        self.deliveries.call(env, cancel, updated)
    }
}

/// The question whether an instance is healthy.
#[napi]
pub struct Check {
    question: Option<quorate::Check>,
}

impl IntoJs for quorate::Check {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let question = Some(self);
        give(env, Check { question })
    }
}

#[napi]
impl Check {
    /// Milliseconds that the answer may take.
    #[napi]
    pub fn patience_ms(&self) -> f64 {
        self.question
            .as_ref()
            .map_or(0.0, |question| question.patience().as_secs_f64() * 1e3)
    }

    /// Answers it.
    #[napi]
    pub fn report(&mut self, healthy: Option<bool>) {
        if let Some(question) = self.question.take() {
            question.report_result(healthy);
        }
    }
}
