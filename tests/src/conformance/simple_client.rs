//! A client without the SDK, of one call each: what programs in any other language can do, and
//! what operators' tools do to instances that are not theirs.

use anyhow::{Context, Result, bail};
use quorate_proto::etcdserverpb::CompactionRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{DeregisterRequest, Instance, RegisterRequest, ServiceKey};
use serde_json::{Map, Value};

use super::values::Variables;

/// What it does.
#[derive(Clone, Debug)]
pub enum SimpleCall {
    /// Registers an instance that lives for its time to live: nobody renews it.
    Register(Map<String, Value>),
    /// Takes an instance out, whoever registered it.
    Deregister(Map<String, Value>),
    /// Compacts, and waits until the server has deleted the history.
    Compact(Map<String, Value>),
}

impl SimpleCall {
    /// Does it; a deregistration must have removed something.
    ///
    /// # Errors
    /// When a key is missing, or the server refuses.
    pub async fn perform(&self, variables: &Variables) -> Result<()> {
        let (Self::Register(keys) | Self::Deregister(keys) | Self::Compact(keys)) = self;
        let text = |key: &str| -> Result<String> {
            let value = keys.get(key).with_context(|| format!("no {key:?}"))?;
            Ok(String::from_utf8(variables.bytes(value)?)?)
        };
        let service = || -> Result<ServiceKey> {
            Ok(ServiceKey {
                namespace: String::new(),
                name: text("service")?,
            })
        };
        let url = format!("http://{}", text("endpoint")?);
        match self {
            Self::Register(_) => {
                let instance = Instance {
                    address: text("address")?,
                    weight: 100,
                    ttl_ms: text("ttl_ms")?.parse()?,
                    ..Instance::default()
                };
                let instance = Some(instance);
                let request = RegisterRequest {
                    service: Some(service()?),
                    instance,
                    ..Default::default()
                };
                RegistryClient::connect(url)
                    .await?
                    .register(request)
                    .await?;
            }
            Self::Deregister(_) => {
                let (service, id) = (Some(service()?), text("id")?);
                let mut registry = RegistryClient::connect(url).await?;
                let answer = registry.deregister(DeregisterRequest {
                    service,
                    id,
                    signature: None,
                });
                if !answer.await?.into_inner().removed {
                    bail!("there was no such instance");
                }
            }
            Self::Compact(_) => {
                let request = CompactionRequest {
                    revision: text("revision")?.parse()?,
                    physical: true,
                };
                KvClient::connect(url).await?.compact(request).await?;
            }
        }
        Ok(())
    }
}
