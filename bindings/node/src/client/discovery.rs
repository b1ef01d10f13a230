//! Registering, discovering, picking.

use napi::Env;
use napi::bindgen_prelude::{Function, PromiseRaw};
use napi_derive::napi;
use quorate::exchange::OwnedCall;

use super::Core;
use crate::arguments::{Hash, Text, milliseconds};
use crate::delivery::{Cancel, Pending};
use crate::errors::{Result, raise};
use crate::options::InstanceDescription;
use crate::pick::{Picker, Service, closure};
use crate::policy::CallDescription;
use crate::registration::Registration;
use crate::runtime;
use crate::serving::Serving;
use crate::stream::Stream;
use crate::values::{Access, ServiceSummary, ServiceView};

#[napi]
impl Core {
    /// Registers an instance.
    #[napi]
    pub fn register<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] service: Text,
        instance: InstanceDescription,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Registration>> {
        // JavaScript emits the warning about the address.
        let registration = instance.registration(service.0)?.quiet();
        self.run(env, cancel, |client| async move {
            client.register(registration).await
        })
    }

    /// Registers a web server in the background, through outages; `null` if that server stops first.
    #[napi]
    pub fn serve<'env>(
        &self,
        env: &'env Env,
        serving: &Serving,
        #[napi(ts_arg_type = "string")] service: Text,
        instance: InstanceDescription,
    ) -> Result<PromiseRaw<'env, Option<Registration>>> {
        let registration = instance.registration(service.0)?.quiet();
        let (serving, client) = (serving.core.clone(), self.client.clone());
        let listed = async move { serving.register(client, registration).await };
        self.deliveries
            .start(env, Pending::Background, None, listed)
    }

    /// The instances of a service.
    #[napi]
    pub fn discover<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] service: Text,
        is_shared: bool,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ServiceView<'env>>> {
        let access = if is_shared {
            Access::Shared
        } else {
            Access::Own
        };
        let timeout = timeout_ms.map(milliseconds).transpose()?;
        self.run(env, cancel, |client| async move {
            let view = match timeout {
                Some(timeout) => client.discover_within(&service.0, timeout).await,
                None => client.discover(&service.0).await,
            };
            Ok((view?, access))
        })
    }

    /// Follows a service.
    #[napi]
    pub fn watch_service(&self, #[napi(ts_arg_type = "string")] service: Text) -> Result<Stream> {
        let _inside = runtime::handle()?.enter();
        let watch = self.client.watch_service(&service.0).map_err(raise)?;
        Ok(Stream::new(&self.deliveries, watch.updates()))
    }

    /// A handle for those who pick often from one service.
    #[napi]
    pub fn service(&self, #[napi(ts_arg_type = "string")] service: Text) -> Result<Service> {
        let _inside = runtime::handle()?.enter();
        let handle = self.client.service(&service.0).map_err(raise)?;
        let picker = self.picker.clone();
        Ok(Service { handle, picker })
    }

    /// The picks of this client.
    #[napi]
    pub fn picker(&self) -> Picker {
        self.picker.clone()
    }

    /// Chooses an instance for one call, from memory.
    #[napi]
    pub fn pick(
        &self,
        #[napi(ts_arg_type = "string")] service: Text,
        #[napi(ts_arg_type = "string | Uint8Array | bigint | undefined")] hash: Option<Hash>,
        #[napi(ts_arg_type = "string[] | undefined")] exclude: Option<Vec<Text>>,
    ) -> Result<f64> {
        self.picker.pick(hash, exclude, |options| {
            self.client.pick(&service.0, options)
        })
    }

    /// A function that is `pick` without options.
    #[napi(ts_return_type = "(service: string) => number")]
    pub fn pick_function<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<f64>>> {
        let (client, picker) = (self.client.clone(), self.picker.clone());
        closure(env, "pick", move |call| {
            let service: Text = call.get(0)?;
            Ok(picker.pick(None, None, |options| client.pick(&service.0, options)))
        })
    }

    /// Chooses an instance for a call that a policy can match.
    #[napi]
    pub fn pick_call(
        &self,
        #[napi(ts_arg_type = "string")] service: Text,
        call: CallDescription,
        #[napi(ts_arg_type = "string | Uint8Array | bigint | undefined")] hash: Option<Hash>,
        #[napi(ts_arg_type = "string[] | undefined")] exclude: Option<Vec<Text>>,
    ) -> Result<f64> {
        self.picker.pick(hash, exclude, |options| {
            self.client
                .pick_call(&service.0, options, &OwnedCall::from(call).call())
        })
    }

    /// Whether the service can afford one more retry.
    #[napi]
    pub fn may_retry(&self, #[napi(ts_arg_type = "string")] service: Text) -> bool {
        self.client.may_retry(&service.0)
    }

    /// The services of a namespace.
    #[napi]
    pub fn list_services<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | undefined")] namespace: Option<Text>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Vec<ServiceSummary>>> {
        self.run(env, cancel, |client| async move {
            let namespace = namespace.as_ref().map(|namespace| namespace.0.as_str());
            client.list_services(namespace).await
        })
    }
}
