//! Policies, admissions, and the calls that both picks and admissions describe.

use std::collections::BTreeMap;

use quorate::{Call, Error, ErrorCode};
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::names::{Thing, unknown};
use crate::values::one;
use crate::{Done, NAMES};

/// The owner of a [`Call`]'s text. To a call, an empty string means not given.
#[derive(Default)]
pub(crate) struct Request {
    method: String,
    path: String,
    labels: BTreeMap<String, String>,
    baggage: String,
    caller: String,
    verified: bool,
    headers: Vec<(String, String)>,
}

impl Request {
    fn read(arguments: &mut Arguments) -> Result<Self, Answer> {
        Ok(Self {
            method: arguments.text("method")?.unwrap_or_default(),
            path: arguments.text("path")?.unwrap_or_default(),
            labels: arguments.chosen("labels.")?.into_iter().collect(),
            headers: arguments.chosen("headers.")?,
            ..Self::default()
        })
    }

    pub(crate) fn outgoing(arguments: &mut Arguments) -> Result<Self, Answer> {
        Ok(Self {
            baggage: arguments.text("baggage")?.unwrap_or_default(),
            ..Self::read(arguments)?
        })
    }

    fn incoming(arguments: &mut Arguments) -> Result<Self, Answer> {
        Ok(Self {
            caller: arguments.text("caller")?.unwrap_or_default(),
            verified: arguments.text("verified")?.as_deref() == Some("true"),
            ..Self::read(arguments)?
        })
    }

    /// Sets the labels that differ from call to call.
    pub(crate) fn number(&mut self, prefixes: &[(String, String)], number: u64) {
        for (key, prefix) in prefixes {
            self.labels.insert(key.clone(), format!("{prefix}{number}"));
        }
    }

    pub(crate) fn call(&self) -> Call<'_> {
        Call::new()
            .method(&self.method)
            .path(&self.path)
            .labels(&self.labels)
            .baggage(&self.baggage)
            .caller(&self.caller)
            .verified(self.verified)
            .headers(&self.headers)
    }
}

pub(crate) fn policy(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    arguments.end()?;
    let Some(policy) = client.policy(&service)? else {
        return Ok(one("none", true));
    };
    let mut fields = one("revision", policy.revision());
    fields.set("json", policy.json());
    Ok(fields)
}

pub(crate) async fn admit(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    let name = arguments.text("as")?;
    let request = Request::incoming(arguments)?;
    arguments.end()?;
    let admission = client.admit(&service, &request.call()).await;
    let admission = admission.map_err(Error::from)?;
    if let Some(name) = name {
        NAMES.set(name, Thing::Admission(admission));
    }
    Ok(Fields::new())
}

pub(crate) async fn admit_many(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    let count: u64 = arguments.needed("count", Arguments::number)?;
    let pause = arguments.millis("pause_ms")?;
    let mut request = Request::incoming(arguments)?;
    let label_prefixes = arguments.chosen("label_prefix.")?;
    arguments.end()?;
    let (mut admitted, mut denied, mut limited, mut refused) = (0u64, 0u64, 0u64, 0u64);
    let mut retry_after = None;
    for number in 0..count {
        request.number(&label_prefixes, number);
        let decision = client.admit(&service, &request.call()).await;
        refused += u64::from(
            decision
                .as_ref()
                .is_err_and(|refusal| refusal.refused().is_some()),
        );
        match decision {
            Ok(admission) => {
                admission.release();
                admitted += 1;
            }
            Err(refusal) if refusal.code() == ErrorCode::PermissionDenied => denied += 1,
            Err(refusal) if refusal.code() == ErrorCode::ResourceExhausted => {
                limited += 1;
                retry_after = refusal.retry_after();
            }
            Err(refusal) => return Err(Error::from(refusal).into()),
        }
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }
    }
    let mut fields = one("admitted", admitted);
    fields.show("denied", denied);
    fields.show("limited", limited);
    fields.show("refused", refused);
    if let Some(time) = retry_after {
        fields.show("retry_after_ms", time.as_nanos().div_ceil(1_000_000));
    }
    Ok(fields)
}

pub(crate) fn release(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("admission", Arguments::text)?;
    arguments.end()?;
    let Thing::Admission(admission) = NAMES.take(&name)? else {
        return Err(unknown(&name));
    };
    admission.release();
    Ok(Fields::new())
}
