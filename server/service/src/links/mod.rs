//! `quorate.v1.Links`: the region and its links. `export` serves the members of other regions.

mod export;

use std::time::Duration;

use quorate_auth::{ServiceRight, all_services};
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::change_links_request::Change;
use quorate_server_base::address;
use quorate_server_base::authority::{random, records, sha256};
use quorate_server_base::links::{state, token};
use quorate_server_base::service_error::{ServiceError, invalid};
use quorate_server_catalog::{Catalog, links};
use quorate_server_node::member::Member;
use quorate_server_node::tasks::links::check_token;
use quorate_types::{Error, origin};

use super::diagnosis::REPORT_TIMEOUT;
use super::{ALL_NAMESPACES, Caller, Service, audit};

/// How long listings share the members' reports.
const MAX_REPORT_AGE: Duration = Duration::from_millis(200);

impl Service {
    pub async fn list_links(
        &self,
        caller: &Caller,
        _: v1::ListLinksRequest,
    ) -> Result<v1::LinkList, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let member = admin.member.clone();
        let catalog = member.catalog();
        let Some(region) = links::region(&catalog) else {
            return Ok(v1::LinkList::default());
        };
        let survey = Box::pin(async move { member.member_statuses(REPORT_TIMEOUT).await });
        let members = admin.link_reports.get(MAX_REPORT_AGE, survey).await?;
        let reports = || {
            members
                .iter()
                .filter_map(|it| it.report.as_ref()?.links.as_ref())
        };
        let mut states = state::imports(reports());
        let import = |one: v1::LinkImport| {
            let token = one.token.unwrap_or_default();
            let home = one
                .home
                .filter(|_| user.is_root() && !token.has_fixed_addresses)
                .unwrap_or_default();
            v1::ListedImport {
                learned_addresses: [home.addresses, home.standby_addresses].concat(),
                state: Some(v1::ImportState {
                    region: token.home_region.clone(),
                    ..states.remove(&*token.home_region).unwrap_or_default()
                }),
                keep_ms: one.keep_ms,
                addresses: if user.is_root() {
                    token.addresses
                } else {
                    Vec::new()
                },
            }
        };
        let export = |mut one: v1::LinkExport| {
            one.services.retain(|scope| user.may_discover_some(scope));
            let streams = reports().flat_map(|report| &report.export_streams);
            v1::ListedExport {
                streams: streams.filter(|region| **region == one.region).count() as u32,
                region: one.region,
                services: one.services,
            }
        };
        let unreachable = members.iter().filter(|one| !one.responded);
        Ok(v1::LinkList {
            region: Some(v1::RegionSettings {
                signature: None,
                ..region
            }),
            drained_percent: admin
                .registry
                .links_report()
                .map_or(0, |it| it.drained_percent),
            imports: links::imports(&catalog).into_iter().map(import).collect(),
            exports: links::exports(&catalog).into_iter().map(export).collect(),
            unreachable: unreachable.map(|one| one.name.clone()).collect(),
        })
    }

    pub async fn change_links(
        &self,
        caller: &Caller,
        request: v1::ChangeLinksRequest,
    ) -> Result<v1::ChangeLinksResponse, ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        let mut scopes = Vec::new();
        if matches!(request.change, Some(Change::Drain(_))) {
            scopes.push(all_services(ALL_NAMESPACES));
            user.require_all(&scopes[0], ServiceRight::Operate)?;
        } else {
            self.admit_root(caller).await?;
        }
        let no_change = || ServiceError::invalid_argument("the request names no change");
        let (member, change) = (&admin.member, request.change.ok_or_else(no_change)?);
        let signature = audit::signed(request.signature, &user);
        if let Change::SetImport(change) = &change {
            member.catch_up().await;
            let (_, import) = links::set_import(&member.catalog(), change, &signature)?;
            Box::pin(check_token(&import)).await?;
        }
        let amend = |catalog: Catalog| {
            let drained = admin
                .registry
                .links_report()
                .map_or(0, |it| it.drained_percent);
            let planned = plan(member, &catalog, &change, drained, &signature);
            let planned = planned.map(|(amendment, response)| (Some(amendment), response));
            std::future::ready(planned.map_err(ServiceError::from))
        };
        Box::pin(admin.amend_all(&user, scopes, amend)).await
    }
}

fn plan(
    member: &Member,
    catalog: &Catalog,
    change: &Change,
    drained: u32,
    by: &v1::Signature,
) -> Result<(Amendment, v1::ChangeLinksResponse), Error> {
    let mut response = v1::ChangeLinksResponse::default();
    let amendment = match change {
        Change::SetRegion(name) => {
            response.region = origin::name("region", name)?;
            links::set_region(catalog, &response.region, by)?
        }
        Change::SetExport(change) => {
            response.region = origin::name("region", &change.region)?;
            let before = links::export(catalog, &response.region);
            let earlier = before.iter().flat_map(|it| &it.services);
            let dropped = Vec::from_iter(
                earlier
                    .filter(|it| !change.services.contains(it))
                    .map(state::scope_text),
            );
            if !dropped.is_empty() {
                response
                    .warnings
                    .push(format!("the export no longer names {}", dropped.join(", ")));
            }
            let secret_hash = match before.filter(|_| !change.new_token) {
                None => new_token(member, catalog, change, &mut response)?,
                Some(before) if change.addresses.is_empty() && change.ca_pem.is_empty() => {
                    before.secret_hash
                }
                Some(_) => {
                    return Err(invalid(
                        "the addresses and the CA are part of the token; add --new-token",
                    ));
                }
            };
            let export = v1::LinkExport {
                region: response.region.clone(),
                services: change.services.clone(),
                secret_hash,
                signature: None,
            };
            links::set_export(catalog, export, by)?
        }
        Change::SetImport(change) => {
            let (amendment, import) = links::set_import(catalog, change, by)?;
            response.region = import.token.unwrap_or_default().home_region;
            amendment
        }
        Change::RemoveExport(name) | Change::RemoveImport(name) => {
            response.region = origin::name("region", name)?;
            links::remove(
                catalog,
                &response.region,
                matches!(change, Change::RemoveImport(_)),
                by,
            )?
        }
        Change::Drain(change) => {
            response.region = links::require_region(catalog)?.name;
            if change.percent > 0 && links::imported_regions(catalog).is_empty() {
                let why =
                    "this cluster imports no region, so only the calls of other regions leave it";
                response.warnings.push(why.to_owned());
            }
            links::drain(catalog, change, drained, by)?
        }
    };
    Ok((amendment, response))
}

/// Puts a new token into the response, and returns the hash of its secret.
fn new_token(
    member: &Member,
    catalog: &Catalog,
    change: &v1::SetExport,
    response: &mut v1::ChangeLinksResponse,
) -> Result<Vec<u8>, Error> {
    let advertised = export::addresses(member);
    // A given address without a scheme has that of this cluster.
    let has_tls = advertised.iter().any(|one| address::is_tls(one));
    let given = change
        .addresses
        .iter()
        .map(|one| match has_tls && !one.contains("://") {
            true => address::with_tls(one),
            false => one.clone(),
        });
    let has_fixed_addresses = !change.addresses.is_empty();
    let addresses = if has_fixed_addresses {
        given.collect()
    } else {
        advertised
    };
    let is_usable = |one: &String| {
        let has_port = address::split(one).1.parse::<u16>().is_ok();
        has_port && !address::is_unix(one) && address::defect(one, false).is_none()
    };
    if !(1..=token::MAX_ADDRESSES).contains(&addresses.len()) || !addresses.iter().all(is_usable) {
        return Err(invalid(format!(
            "a token needs 1 to {} addresses as HOST:PORT, at which the other region reaches this cluster's members; \
             give them with --address",
            token::MAX_ADDRESSES
        )));
    }
    let authority = records::authority(catalog).filter(|_| change.ca_pem.is_empty());
    let signer = authority.map(|it| it.signer_fields()).transpose()?;
    let token = v1::LinkToken {
        home_region: links::require_region(catalog)?.name,
        region: response.region.clone(),
        secret: random::<32>()?.to_vec(),
        addresses,
        has_fixed_addresses,
        ca_pin: signer.map(|fields| fields.pin).unwrap_or_default(),
        ca_pem: change.ca_pem.clone(),
    };
    // A file with a private key must not travel in a token.
    if token.ca_pem.windows(11).any(|text| text == b"PRIVATE KEY") {
        return Err(invalid(
            "the CA file has a private key; give a file with only the CA's certificate",
        ));
    }
    token::connector(&v1::LinkImport {
        token: Some(token.clone()),
        ..Default::default()
    })?;
    if token.addresses.iter().all(|one| address::is_local(one)) {
        let why = "the token has only loopback addresses; for another machine, give routable ones with --address and --new-token";
        response.warnings.push(why.to_owned());
    } else if !token::uses_tls(&token) {
        let why = "this cluster has no TLS, so the link's secret and the instances cross the network in clear text";
        response.warnings.push(why.to_owned());
    }
    response.token = token::encode(&token);
    Ok(sha256(&token.secret))
}
