//! Identifies the clients of protocols that have no login: etcd's v2 API and Consul's.

use tonic::Status;

use super::{Caller, Service};

impl Service {
    /// Returns a known caller: by its token or certificate, or by a user name and password that come with every
    /// request. A password that was right before needs neither bcrypt nor a quorum.
    pub(super) async fn identify(
        &self,
        caller: &Caller,
        login: Option<(String, String)>,
    ) -> Result<Caller, Status> {
        let auth = self.auth();
        let Some((name, password)) = login.filter(|_| auth.is_enabled()) else {
            return Ok(caller.pinned(self.admit_user(caller).await?.1));
        };
        let check = || auth.check_password(caller.login_source, name.clone(), password.clone());
        let epoch = auth.epoch();
        let mut identity = check().await;
        if identity.is_err() {
            // The user may have been added through another member a moment ago.
            self.catch_up().await;
            if auth.epoch() != epoch {
                identity = check().await;
            }
        }
        Ok(caller.pinned(identity?))
    }
}
