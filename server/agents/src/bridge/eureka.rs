//! Eureka's side of a bridge. The copies are ordinary registrations, which Eureka passes on to its peers.

use std::collections::BTreeSet;

use http::Method;
use quorate_http::basic;
use quorate_mapping::eureka::{
    RECORD, Registration, Status, app_name, element_name, service_name, text,
};
use quorate_types::InstanceStatus;
use quorate_types::instance::DEFAULT_WEIGHT;
use serde::Deserialize;
use serde_json::{Value, json};

use super::http::{Http, Request, unless_absent};
use super::plan::{Entry, Listing, Put, Target};
use super::registry::{self, Call, MAX_INSTANCES, Registry};

const RENEWAL_S: u64 = 30;

pub(super) struct Eureka(Http);

#[derive(Deserialize)]
struct Response {
    applications: serde_json::Map<String, Value>,
}

impl Eureka {
    pub(super) fn new(mut http: Http, login: Option<(String, String)>) -> Self {
        http.credentials = login.map(|login| ("authorization", basic(&login)));
        Self(http.below("eureka"))
    }

    fn send_about<'a>(&'a self, method: Method, copy: &Entry) -> Call<'a, ()> {
        let app = app_name(&copy.service);
        let request = Request::new(method, &["apps", &app, &copy.instance.id]);
        Box::pin(async move { unless_absent(self.0.send(&request).await) })
    }
}

/// Older servers write a list of one as that element.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(all) => all,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

/// `status` replaces the copy's own.
fn registration(Entry { service, instance }: &Entry, status: Option<Status>) -> Request {
    let mut copy = Registration::of(service, instance);
    copy.status = status.unwrap_or(copy.status);
    // Eureka would keep an override after it has ended in Quorate.
    copy.record.overridden = Status::Unknown;
    if instance.weight != DEFAULT_WEIGHT || copy.metadata.contains_key("weight") {
        copy.set_weight(registry::whole_weight(instance).into());
    }
    let metadata = copy.metadata.into_iter();
    copy.metadata = metadata
        .map(|(key, value)| (element_name(&key), value))
        .collect();
    let mut document = copy.document(service, "ADDED");
    let duration_s = instance.ttl.as_duration().as_secs();
    document["leaseInfo"] =
        json!({"renewalIntervalInSecs": RENEWAL_S, "durationInSecs": duration_s});
    if let Some(fields) = document.as_object_mut() {
        // Eureka ignores a registration that is older than the one it has. Without these, it takes its own time.
        fields.retain(|name, _| !name.ends_with("Timestamp"));
    }
    Request::new(Method::POST, &["apps", &app_name(service)]).json(&json!({"instance": document}))
}

impl Target for Eureka {
    fn shape(&self, mut copy: Entry) -> Result<Option<Entry>, String> {
        // The VIP keeps the case of the name.
        let mut stored = Registration::of(&copy.service, &copy.instance).into_instance();
        copy.instance
            .metadata
            .extend(stored.metadata.remove_entry(RECORD));
        copy.service = service_name(&app_name(&copy.service));
        // The id becomes a part of a path, where Tomcat rejects even an encoded slash.
        copy.instance.id = copy.instance.id.replace(['/', '\\', ';', '%'], "_");
        if copy.instance.status == InstanceStatus::Up && copy.instance.weight == 0 {
            copy.instance.status = InstanceStatus::Draining;
        }
        Ok(Some(copy))
    }
}

impl Registry for Eureka {
    fn read<'a>(&'a self, _: &'a BTreeSet<String>) -> Call<'a, Listing> {
        Box::pin(async move {
            let request = Request::new(Method::GET, &["apps"]).forbidden_at_start();
            let body = self.0.send(&request).await?;
            let response: Response = self.0.parse(&body)?;
            let mut listing = Listing::default();
            for app in response
                .applications
                .get("application")
                .map_or(&[][..], list)
            {
                let service = service_name(&text(&app["name"]).unwrap_or_default());
                for given in list(&app["instance"]) {
                    let service = service.clone();
                    match Registration::read(&service, given, 0) {
                        Ok(mut one) => {
                            // This keeps `--eureka-peers` from sending a copy back.
                            one.record.is_from_peer = true;
                            let instance = one.into_instance();
                            listing.entries.push(Entry { service, instance });
                        }
                        Err(error) => {
                            let why =
                                format!("cannot read an instance in Eureka: {}", error.message());
                            listing.partial.insert(service, why);
                        }
                    }
                }
                listing.services.insert(service);
            }
            registry::check_size(listing.entries.len(), MAX_INSTANCES, "instances")?;
            Ok(listing)
        })
    }

    fn put<'a>(&'a self, Put { copy, replaces }: &'a Put) -> Call<'a, ()> {
        use InstanceStatus::{Draining, Up};
        Box::pin(async move {
            let change = (
                replaces.as_ref().map(|old| old.status),
                copy.instance.status,
            );
            // Eureka ignores a registration's change between these two.
            if let (Some(Up), Draining) | (Some(Draining), Up) = change {
                self.0.send(&registration(copy, Some(Status::Down))).await?;
            }
            self.0.send(&registration(copy, None)).await.map(drop)
        })
    }

    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        self.send_about(Method::DELETE, copy)
    }

    fn renew<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        self.send_about(Method::PUT, copy)
    }
}
