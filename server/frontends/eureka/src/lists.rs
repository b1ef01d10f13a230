//! The reads: all applications, their delta, one application, a virtual address, one instance.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;
use quorate_auth::ServiceRight::Discover;
use quorate_mapping::eureka::Status;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_service::Permitted;
use quorate_types::{Error, ErrorCode};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::directory::{DELTA_RETENTION, Entry, Listed, Snapshot};
use crate::xml;

/// Maximum number, and total size, of the cached responses of one snapshot.
const MAX_RESPONSES: usize = 1_024;
const MAX_RESPONSE_BYTES: usize = 128 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Format {
    Json,
    Xml,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Query {
    All,
    Delta,
    /// One application, by its name in upper case.
    Application(String),
    /// The field, and a name in it.
    Vip(&'static str, String),
    /// One instance, in any application, or in one.
    Instance(Option<String>, String),
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Request {
    pub(crate) query: Query,
    pub(crate) format: Format,
    pub(crate) is_gzip: bool,
}

type Response = Arc<OnceCell<Option<Bytes>>>;

/// Cached responses, keyed by the request and the indexes of the services that its user may not discover.
#[derive(Default)]
pub(crate) struct Responses(Mutex<HashMap<(Request, Vec<usize>), Response>>);

/// `is_filtered` is whether the user may not discover all services.
///
/// # Errors
/// `NotFound` for an unknown application or instance.
pub(crate) async fn read(
    snapshot: Arc<Snapshot>,
    (user, is_filtered): (&Permitted, bool),
    request: Request,
) -> Result<Bytes, Error> {
    let services = snapshot.services.iter().enumerate().filter(|_| is_filtered);
    let hidden = Vec::from_iter(
        services
            .filter(|(_, one)| user.require(&one.key, Discover).is_err())
            .map(|(index, _)| index),
    );
    let key = (request, hidden);
    let shared = {
        let mut responses = snapshot.responses.0.lock();
        responses.get(&key).cloned().unwrap_or_else(|| {
            let bytes: usize = responses
                .values()
                .filter_map(|one| Some(one.get()?.as_ref()?.len()))
                .sum();
            if responses.len() >= MAX_RESPONSES || bytes > MAX_RESPONSE_BYTES {
                responses.clear();
            }
            Arc::clone(responses.entry(key.clone()).or_default())
        })
    };
    let encode = move || {
        let (request, hidden) = key;
        let visible = snapshot
            .services
            .iter()
            .enumerate()
            .filter(|(index, _)| hidden.binary_search(index).is_err());
        let text = text(
            &Vec::from_iter(visible.map(|(_, one)| &**one)),
            &request.query,
            request.format,
        );
        text.map(|text| {
            if request.is_gzip {
                gzip(&text)
            } else {
                Ok(text.into())
            }
        })
        .transpose()
    };
    let response = shared
        .get_or_try_init(|| away(encode))
        .await
        .map_err(|error| to_error(&error))?;
    response.clone().ok_or_else(|| {
        Error::new(
            ErrorCode::NotFound,
            "there is no such application or instance",
        )
    })
}

fn gzip(text: &str) -> Result<Bytes, ServiceError> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let encoded = encoder
        .write_all(text.as_bytes())
        .and_then(|()| encoder.finish());
    encoded
        .map(Bytes::from)
        .map_err(|error| ServiceError::internal(error.to_string()))
}

fn text(services: &[&Listed], query: &Query, format: Format) -> Option<String> {
    let rooted = |root: &str, element: &str| match format {
        Format::Json => format!("{{\"{root}\":{element}}}"),
        Format::Xml => element.to_owned(),
    };
    let is_listed = |entry: &Entry| match query {
        Query::Vip(field, vip) => entry.registration().has_vip(field, vip),
        _ => true,
    };
    let is_wanted = |app: &String| match query {
        Query::Application(name) | Query::Instance(Some(name), _) => name == app,
        _ => true,
    };
    let services = Vec::from_iter(services.iter().filter(|one| is_wanted(&one.app)));
    if let Query::Instance(_, id) = query {
        let entry = services
            .iter()
            .flat_map(|one| &one.live)
            .find(|one| one.instance.id == *id)?;
        return Some(rooted("instance", entry.encoded(format)));
    }
    let (mut counts, mut applications, is_delta) =
        ([0; Status::NAMES.len()], Vec::new(), *query == Query::Delta);
    for same in services.chunk_by(|a, b| a.app == b.app) {
        let removed = same
            .iter()
            .flat_map(|one| &one.removed)
            .filter(|(at, _)| is_delta && at.elapsed() < DELTA_RETENTION);
        let mut instances =
            Vec::from_iter(removed.map(|(_, entry)| Cow::from(entry.encode(format, "DELETED"))));
        for entry in same
            .iter()
            .flat_map(|one| &one.live)
            .filter(|entry| is_listed(entry))
        {
            counts[entry.status as usize] += 1;
            if !is_delta || entry.noticed.elapsed() < DELTA_RETENTION {
                instances.push(entry.encoded(format).into());
            }
        }
        let mut name = String::new();
        match format {
            Format::Json => name = Value::from(&*same[0].app).to_string(),
            Format::Xml => xml::escape(&same[0].app, &mut name),
        }
        applications.extend((!instances.is_empty()).then(|| match format {
            Format::Json => format!("{{\"name\":{name},\"instance\":[{}]}}", instances.join(",")),
            Format::Xml => format!(
                "<application><name>{name}</name>{}</application>",
                instances.concat()
            ),
        }));
    }
    if let Query::Application(_) = query {
        return applications.first().map(|one| rooted("application", one));
    }
    let counts = Status::NAMES
        .iter()
        .zip(counts)
        .filter(|(_, count)| *count > 0);
    let hash = String::from_iter(counts.map(|(name, count): (_, u32)| format!("{name}_{count}_")));
    // py-eureka-client skips a delta that has the version and the hash of its last one, from whichever server.
    let version = match is_delta {
        true => BuildHasherDefault::<DefaultHasher>::default().hash_one(&applications) >> 12,
        false => 1,
    };
    Some(match format {
        Format::Json => format!(
            "{{\"applications\":{{\"versions__delta\":\"{version}\",\"apps__hashcode\":\"{hash}\",\"application\":[{}]}}}}",
            applications.join(",")
        ),
        Format::Xml => format!(
            "<applications><versions__delta>{version}</versions__delta><apps__hashcode>{hash}</apps__hashcode>{}</applications>",
            applications.concat()
        ),
    })
}
