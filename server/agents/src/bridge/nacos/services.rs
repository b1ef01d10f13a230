//! Nacos's lists of services and of their subscribers.

use std::collections::BTreeSet;

use quorate_mapping::nacos::names::{DEFAULT_GROUP, Name};
use serde::Deserialize;

use super::api::{incomplete, lacks_route};
use super::route::Route;
use super::{Nacos, stored};
use crate::bridge::registry::{MAX_INSTANCES, MAX_SERVICES, Trouble, check_size};

const SERVICES_PER_PAGE: usize = 500;
const SUBSCRIBERS_PER_PAGE: usize = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Service {
    name: String,
    group_name: String,
}

/// The fields differ between releases.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Subscriber {
    ip: Option<String>,
    addr_str: Option<String>,
    app: Option<String>,
    app_name: Option<String>,
    /// Nacos 2 has the group in it.
    service_name: Option<String>,
    group_name: Option<String>,
}

impl Subscriber {
    /// API v1 also lists the subscribers of the services whose names contain this one.
    fn is_of(&self, service: &Name) -> bool {
        let group = self.group_name.as_ref().unwrap_or(&service.group);
        (self.service_name.as_ref()).is_none_or(|name| Name::new("", group, name) == *service)
    }

    fn describe(self) -> String {
        let host = self.ip.or(self.addr_str).unwrap_or_default();
        match self
            .app
            .or(self.app_name)
            .filter(|app| !["", "unknown"].contains(&&**app))
        {
            Some(app) => format!("{host} ({app})"),
            None => host,
        }
    }
}

/// Service names, and the reason if the list may be incomplete.
type Names = (Vec<Name>, Option<String>);

fn check<T>(services: &[T]) -> Result<(), Trouble> {
    check_size(services.len(), MAX_SERVICES, "services")
}

impl Nacos {
    /// Returns Quorate's names, and why they may not be all.
    pub(super) async fn services(
        &self,
        expected: &BTreeSet<String>,
    ) -> Result<(BTreeSet<String>, Option<String>), Trouble> {
        let mut expected = Vec::from_iter(expected.iter().map(|one| self.name(one)));
        let (listed, gap) = match self.groups.is_empty() {
            true => self.of_any_group(&expected).await?,
            false => match self
                .of_groups(self.groups.iter().map(|one| &**one).collect())
                .await
            {
                response if lacks_route(&response) => self.catalog().await?,
                response => response?,
            },
        };
        expected.extend(listed);
        expected.retain(|name| self.covers(name));
        self.names.replace(
            expected
                .into_iter()
                .map(|name| (stored(&name), name))
                .collect(),
        );
        Ok((self.names.borrow().keys().cloned().collect(), gap))
    }

    /// Without the catalog, the groups that are known are better than none.
    async fn of_any_group(&self, expected: &[Name]) -> Result<Names, Trouble> {
        let why = match self.catalog().await {
            Err(Trouble::Rejected(401 | 403 | 404 | 410 | 501, why)) => why,
            response => return response,
        };
        let known = expected
            .iter()
            .filter(|one| one.is_valid_in_nacos())
            .map(|one| &*one.group);
        match self.of_groups(known.chain([DEFAULT_GROUP]).collect()).await {
            Ok((names, _)) => Ok((
                names,
                Some(format!(
                    "cannot list the groups, which --group can name: {why}"
                )),
            )),
            Err(Trouble::Rejected(404, _)) => {
                Err(Trouble::Rejected(404, format!("{why}; check the URL")))
            }
            Err(_) => Err(Trouble::Rejected(0, why)),
        }
    }

    async fn catalog(&self) -> Result<Names, Trouble> {
        let pages = self.api.pages(
            Route::Services.with(&[]),
            SERVICES_PER_PAGE,
            check::<Service>,
        );
        let (all, is_complete) = pages.await?;
        let names = all
            .iter()
            .map(|entry| Name::new("", &entry.group_name, &entry.name));
        Ok((
            names.collect(),
            (!is_complete).then(|| incomplete("services")),
        ))
    }

    async fn of_groups(&self, groups: BTreeSet<&str>) -> Result<Names, Trouble> {
        let (mut names, mut gap) = (Vec::new(), None);
        for group in groups {
            let query = Route::Group.with(&[("groupName", group)]);
            let (all, is_complete) = self
                .api
                .pages(query, SERVICES_PER_PAGE, check::<String>)
                .await?;
            names.extend(all.iter().map(|name| Name::new("", group, name)));
            check(&names)?;
            gap = gap.or((!is_complete).then(|| incomplete("services")));
        }
        Ok((names, gap))
    }

    /// The clients that Nacos pushes a service's changes to.
    pub(in crate::bridge) async fn subscribers(
        &self,
        service: &str,
    ) -> Result<BTreeSet<String>, Trouble> {
        let name = self.name(service);
        let can_exist = name.is_valid_in_nacos() || self.names.borrow().contains_key(service);
        if !can_exist || !self.covers(&name) {
            return Ok(BTreeSet::new());
        }
        let check =
            |all: &[Subscriber]| check_size(all.len(), MAX_INSTANCES, "subscribers of a service");
        let query = Route::Subscribers.about(name.clone());
        let (mut all, is_complete) = self.api.pages(query, SUBSCRIBERS_PER_PAGE, check).await?;
        all.retain(|one| one.is_of(&name));
        if all.is_empty() && !is_complete && !self.is_r_nacos() {
            return Err(Trouble::Rejected(0, incomplete("subscribers")));
        }
        Ok(all.into_iter().map(Subscriber::describe).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_subscriber_counts_only_for_its_own_service() {
        for (listed, counts) in [
            (json!({"serviceName": "G@@order"}), true),
            (json!({"serviceName": "G@@order-api"}), false),
            (json!({"serviceName": "G2@@order"}), false),
            (json!({"serviceName": "order", "groupName": "G"}), true),
            (json!({"serviceName": "order", "groupName": "G2"}), false),
            (json!({}), true),
        ] {
            let one: Subscriber = from_value(listed).unwrap();
            assert_eq!(one.is_of(&Name::new("", "G", "order")), counts);
        }
    }
}
