//! Creating users and enabling authentication through etcd's Auth API.

use anyhow::{Context, Result};
use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest,
};
use tonic::Status;

use super::{Authorized, Credentials};
use crate::cluster::eventually;

/// The password that [`Credentials::enable_auth`] gives the user `root`.
pub const ROOT_PASSWORD: &str = "root-password";

impl Credentials {
    /// Creates the user `root` and enables authentication.
    ///
    /// # Errors
    /// When that does not succeed in time.
    pub async fn enable_auth(&self, address: &str) -> Result<()> {
        let mut auth = AuthClient::new(self.authorized(address)?);
        eventually(async || add_user_with_role(&mut auth, "root", ROOT_PASSWORD).await).await?;
        auth.auth_enable(AuthEnableRequest {}).await?;
        Ok(())
    }

    /// Creates a user, with a role of the same name that may read and write the keys under a prefix.
    ///
    /// # Errors
    /// When the server rejects a step.
    pub async fn add_user(
        &self,
        address: &str,
        user: &str,
        password: &str,
        prefix: &str,
    ) -> Result<()> {
        let mut auth = AuthClient::new(self.authorized(address)?);
        add_user_with_role(&mut auth, user, password).await?;
        let (key, range_end) = match prefix.as_bytes().split_last() {
            Some((last, head)) => (Vec::from(prefix), [head, &[last + 1]].concat()),
            None => (vec![0], vec![0]),
        };
        let grant = AuthRoleGrantPermissionRequest {
            name: user.to_owned(),
            perm: Some(Permission {
                perm_type: Type::Readwrite.into(),
                key,
                range_end,
            }),
        };
        auth.role_grant_permission(grant).await?;
        Ok(())
    }
}

/// May be repeated after a failure.
async fn add_user_with_role(
    auth: &mut AuthClient<Authorized>,
    name: &str,
    password: &str,
) -> Result<()> {
    let user = AuthUserAddRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        ..AuthUserAddRequest::default()
    };
    created(auth.user_add(user).await).context("adding a user")?;
    let role = AuthRoleAddRequest {
        name: name.to_owned(),
    };
    created(auth.role_add(role).await).context("adding a role")?;
    let grant = AuthUserGrantRoleRequest {
        user: name.to_owned(),
        role: name.to_owned(),
    };
    auth.user_grant_role(grant).await?;
    Ok(())
}

fn created<T>(outcome: Result<T, Status>) -> Result<(), Status> {
    match outcome {
        Err(status) if !status.message().ends_with("already exists") => Err(status),
        _ => Ok(()),
    }
}
