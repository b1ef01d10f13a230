//! An edge node's copies of the configuration documents that its clients read.

use std::collections::HashMap;

use parking_lot::Mutex;
use prost::Message as _;
use quorate_documents::Profiles;
use quorate_proto::convert;
use quorate_proto::v1::{ConfigEvent, ConfigForm, ReadConfigRequest};
use quorate_server_base::service_error::invalid;
use quorate_share::Tally;
use quorate_types::{Error, ServiceKey};

/// Maximum total size of the copies. All users share this limit.
const MAX_BYTES: usize = 64 << 20;

/// The key of a cached document. Each user has its own copy, so that the member has checked the rights for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    /// Empty while authentication is off.
    pub user: String,
    document: ServiceKey,
    form: ConfigForm,
    profiles: Profiles,
}

impl Name {
    /// # Errors
    /// `InvalidArgument`.
    pub fn new(user: Option<&str>, request: &ReadConfigRequest) -> Result<Self, Error> {
        Ok(Self {
            user: user.unwrap_or_default().to_owned(),
            document: convert::service_key(request.document.as_ref())?,
            form: request.form(),
            profiles: Profiles::new(&request.profiles).map_err(invalid)?,
        })
    }

    /// The request for the current version, which no release counts.
    pub fn request(&self) -> ReadConfigRequest {
        ReadConfigRequest {
            document: Some((&self.document).into()),
            form: self.form.into(),
            profiles: vec![self.profiles.to_string()],
            ..ReadConfigRequest::default()
        }
    }
}

#[derive(Default)]
pub struct Copies(Mutex<(HashMap<Name, ConfigEvent>, Tally<String>)>);

impl Copies {
    pub fn get(&self, name: &Name) -> Option<ConfigEvent> {
        self.0.lock().0.get(name).cloned()
    }

    /// Replaces a copy by an event with an update, if there is room for it, or else removes it.
    pub fn set(&self, name: &Name, event: Option<ConfigEvent>) {
        let (events, bytes) = &mut *self.0.lock();
        bytes.remove(
            &name.user,
            events.remove(name).map_or(0, |old| old.encoded_len()),
        );
        if let Some(event) = event.filter(|new| {
            bytes
                .usage(&name.user, false)
                .admits(new.encoded_len(), MAX_BYTES)
        }) {
            bytes.add(name.user.clone(), event.encoded_len());
            events.insert(name.clone(), event);
        }
    }
}
