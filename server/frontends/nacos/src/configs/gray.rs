//! Betas and tags are gray versions.

use axum::response::Response;
use quorate_documents::state::{active_release, number};
use quorate_mapping::nacos::config;
use quorate_proto::v1::{self, ConfigAction, ConfigGray};
use quorate_types::{Error, ErrorCode, input};
use serde_json::{Value, json};

use super::routes::result;
use super::{Configs, history};
use crate::http::request::Request;
use crate::names::Name;

/// In a gray version's signature.
pub(super) const REASON: &str = "gray version";
/// Nacos's name for the beta among the gray versions. A tag's is `tag_TAG`.
const BETA: &str = "beta";

/// Addresses take precedence over a tag.
pub(super) fn rule(beta_ips: &str, tag: &str) -> Option<ConfigGray> {
    let addresses = Vec::from_iter(input::list(beta_ips).map(|one| input::address(one).to_owned()));
    let tag = if addresses.is_empty() { tag.trim() } else { "" };
    (!addresses.is_empty() || !tag.is_empty()).then(|| ConfigGray {
        tag: tag.to_owned(),
        addresses,
        version: None,
    })
}

/// A gray version that is stored as a paused release, which data of release 0.5.0 and earlier may have.
pub(super) fn stored_as_release(document: &v1::ConfigDocument) -> Option<ConfigGray> {
    let release = active_release(document)?;
    (release.version.as_ref()?.signature.as_ref()?.why == REASON).then(|| ConfigGray {
        tag: String::new(),
        addresses: release.target.clone().unwrap_or_default().addresses,
        version: release.version.clone(),
    })
}

/// An empty tag finds the beta, and any tag one that is stored as a release.
pub(super) fn find(document: &v1::ConfigDocument, tag: &str) -> Option<ConfigGray> {
    let gray = document.grays.iter().find(|gray| gray.tag == tag);
    gray.cloned().or_else(|| stored_as_release(document))
}

impl Configs<'_> {
    /// Takes a tag, or Nacos's name of a gray version. Succeeds also if there is none.
    pub(super) async fn stop_gray(&self, name: &Name, tag: &str) -> Result<(), Error> {
        let key = config::key(name)?;
        let document = self.document(&key).await?;
        let named = if tag == BETA {
            Some("")
        } else {
            tag.strip_prefix("tag_")
        };
        let Some(gray) = find(&document, tag).or_else(|| find(&document, named?)) else {
            return Ok(());
        };
        let version = number(gray.version.as_ref());
        self.act(&key, ConfigAction::Abort, version).await
    }
}

pub(super) async fn beta(request: &Request<'_>) -> Result<Response, Error> {
    let key = config::key(&request.name("dataId"))?;
    let Some(gray) = find(&request.configs().document(&key).await?, "") else {
        return match request.has_envelope() {
            true => Err(Error::new(
                ErrorCode::NotFound,
                "the configuration has no gray version",
            )),
            false => Ok(result(request, Value::Null)),
        };
    };
    let head = gray.version.unwrap_or_default();
    let mut beta = history::described(request, &(&head).into(), true)?;
    let addresses = gray.addresses.join(",");
    let rule = json!({"type": BETA, "version": "1.0.0", "expr": addresses, "priority": i32::MAX});
    beta["betaIps"] = addresses.into();
    beta["grayName"] = BETA.into();
    beta["grayRule"] = rule.to_string().into();
    beta["publishType"] = "gray".into();
    Ok(result(request, beta))
}
