//! Every route of the Consul API follows its rule. `closed` fails if a route is missing here.

use super::closed::{CALLERS, Outcome, Rule, everybody_and_nobody};
use super::*;

#[rustfmt::skip]
pub(super) const ROUTES: [(&str, &str, Rule); 29] = [
    ("/v1/health/service/{*service}", "GET", Rule::Right),
    ("/v1/health/checks/{*service}", "GET", Rule::Right),
    ("/v1/health/state/{state}", "GET", Rule::Right),
    ("/v1/catalog/service/{*service}", "GET", Rule::Right),
    ("/v1/catalog/services", "GET", Rule::Right),
    ("/v1/catalog/nodes", "GET", Rule::Right),
    ("/v1/catalog/datacenters", "GET", Rule::Anyone),
    ("/v1/status/leader", "GET", Rule::Anyone),
    ("/v1/agent/self", "GET", Rule::User),
    ("/v1/agent/members", "GET", Rule::User),
    ("/v1/agent/version", "GET", Rule::User),
    ("/v1/status/peers", "GET", Rule::User),
    ("/v1/catalog/node/{*node}", "GET", Rule::Right),
    ("/v1/catalog/node-services/{*node}", "GET", Rule::Right),
    ("/v1/health/node/{*node}", "GET", Rule::Right),
    ("/v1/catalog/register", "PUT", Rule::Right),
    ("/v1/catalog/deregister", "PUT", Rule::Right),
    ("/v1/agent/services", "GET", Rule::Right),
    ("/v1/agent/checks", "GET", Rule::Right),
    ("/v1/agent/service/{id}", "GET", Rule::Right),
    ("/v1/agent/health/service/id/{*id}", "GET", Rule::Right),
    ("/v1/agent/health/service/name/{*service}", "GET", Rule::Right),
    ("/v1/agent/service/register", "PUT", Rule::Right),
    ("/v1/agent/check/register", "PUT", Rule::Right),
    ("/v1/agent/check/{verb}/{*id}", "PUT", Rule::Right),
    ("/v1/agent/check/deregister/{*id}", "PUT", Rule::Right),
    ("/v1/agent/service/maintenance/{*id}", "PUT", Rule::Right),
    ("/v1/agent/service/deregister/{*id}", "PUT", Rule::Right),
    ("/v1/agent/maintenance", "PUT", Rule::Right),
];

const REGISTRATION: &[u8] =
    br#"{"Name": "web", "Port": 1, "Check": {"CheckID": "web", "TTL": "1h", "Status": "passing"}}"#;
const CHECK: &[u8] = br#"{"Name": "web", "ServiceID": "web", "TTL": "1h"}"#;
const NODE: &[u8] = br#"{"Node": "web", "Address": "127.0.0.1"}"#;

fn example_path(template: &str) -> String {
    let example = |segment| match segment {
        "{state}" => "any",
        "{verb}" => "pass",
        "{*service}" | "{id}" | "{*id}" | "{*node}" => "web",
        literal => literal,
    };
    let segments: Vec<_> = template.split('/').map(example).collect();
    segments.join("/")
}

#[tokio::test]
async fn every_route_follows_its_rule() -> Result<()> {
    let server = start(&["--listen-consul", "127.0.0.1:0"]).await?;
    everybody_and_nobody(&server).await?;
    let ready_file = server.data_directory().with_file_name("ready.json");
    let ready: Value = serde_json::from_slice(&std::fs::read(ready_file)?)?;
    let address = ready["consul"][0].as_str().context("no Consul address")?;

    let (root, register) = (
        bearer(&server, "root").await?,
        "PUT /v1/agent/service/register",
    );
    let registered = Exchange::send_to(address, register, &[&root], REGISTRATION).await?;
    ensure!(registered.status() == 200, "{}", registered.text());

    for caller in CALLERS {
        let header = match caller {
            "" => "x-no: token".to_owned(),
            "forged" => "x-consul-token: abcdefghijklmnop.7".to_owned(),
            user => bearer(&server, user).await?,
        };
        for (template, method, rule) in ROUTES {
            let line = format!("{method} {}?enable=true", example_path(template));
            let body = if line.starts_with(register) {
                REGISTRATION
            } else if template == "/v1/agent/check/register" {
                CHECK
            } else if line.starts_with("PUT /v1/catalog/") {
                NODE
            } else {
                b""
            };
            let mut response = Exchange::send_to(address, &line, &[&header], body).await?;
            // As in Consul with ACLs, a query of services finds nothing without a token.
            if caller.is_empty() && method == "GET" && matches!(rule, Rule::Right) {
                let (status, body) = (response.status(), response.body().await?);
                let is_empty =
                    status == 404 || (status == 200 && ["[]", "{}", "null"].contains(&&*body));
                ensure!(is_empty, "{line} without a token: {status} {body}");
                continue;
            }
            let found = match response.status() {
                200 => Outcome::Admitted,
                403 if response.body().await?.starts_with("unauthenticated") => {
                    Outcome::Unauthenticated
                }
                403 => Outcome::Denied,
                _ => bail!("{line} by {caller:?}: {}", response.text()),
            };
            let is_right = rule.expected(caller).is_none_or(|wanted| wanted == found);
            ensure!(
                is_right,
                "{line} is for {rule:?}, but {caller:?} was {found:?}"
            );
        }
    }
    Ok(())
}
