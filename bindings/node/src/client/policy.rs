//! The client's identity, the policies in force, and admission.

use napi::bindgen_prelude::PromiseRaw;
use napi::{Either, Env};
use napi_derive::napi;
use quorate::exchange::OwnedCall;

use super::Core;
use crate::arguments::Text;
use crate::delivery::Cancel;
use crate::errors::{Result, raise};
use crate::policy::{Admission, CallDescription, Policy, Refusal};
use crate::values::number;

#[napi]
impl Core {
    /// The service that this program calls as, `namespace/name`.
    #[napi]
    pub fn caller(&self) -> Option<String> {
        self.client.caller().as_deref().map(str::to_owned)
    }

    /// The zone that this program runs in.
    #[napi]
    pub fn zone(&self) -> Option<String> {
        self.client.zone().as_deref().map(str::to_owned)
    }

    /// The policy in force, from memory.
    #[napi]
    pub fn policy(&self, #[napi(ts_arg_type = "string")] service: Text) -> Result<Option<Policy>> {
        let policy = self.client.policy(&service.0);
        Ok(policy.map_err(raise)?.map(|policy| Policy {
            revision: number(policy.revision()),
            json: policy.json().to_owned(),
        }))
    }

    /// Decides about an incoming call from memory; `null` while the policy is not known.
    #[napi]
    pub fn try_admit(
        &self,
        #[napi(ts_arg_type = "string")] service: Text,
        call: CallDescription,
    ) -> Option<Either<Admission, Refusal>> {
        let call = OwnedCall::from(call);
        Some(match self.client.try_admit(&service.0, &call.call())? {
            Ok(admission) => Either::A(admission.into()),
            Err(refusal) => Either::B(refusal.into()),
        })
    }

    /// Waits until `tryAdmit` can decide.
    #[napi]
    pub fn policy_known<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] service: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |client| async move {
            client.policy_known(&service.0).await
        })
    }
}
