//! Identifies the clients of protocols that have no login.

use quorate_server_base::service_error::ServiceError;

use super::{Caller, Service};

impl Service {
    /// Returns the caller as a user, if the password is right by this member's copy.
    pub async fn check_password(
        &self,
        caller: &Caller,
        user: String,
        password: String,
    ) -> Result<Caller, ServiceError> {
        let checking = self
            .auth()
            .check_password(caller.login_source, user, password);
        Ok(caller.pinned(checking.await?))
    }

    /// Returns a known caller: by its token or certificate, or by a user name and password that come with every
    /// request. A password that was right before needs neither bcrypt nor a quorum.
    pub async fn identify(
        &self,
        caller: &Caller,
        login: Option<(String, String)>,
    ) -> Result<Caller, ServiceError> {
        let auth = self.auth();
        let Some((name, password)) = login.filter(|_| auth.is_enabled()) else {
            return Ok(caller.pinned(self.admit_anywhere(caller).await?));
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
