//! `quorate sso`: the roles of the identity provider's groups, and the users of Kubernetes service accounts.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use quorate_auth::{AuthError, External, GROUP_PREFIX, ROOT};
use quorate_proto::etcdserverpb as pb;
use quorate_proto::v1::{ExternalUser, ExternalUsersRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::ServiceError;
use quorate_store::EtcdError;
use serde_json::json;

use super::auth::Server;
use super::output::Field;
use super::{Ending, Required, With, failed};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate sso map platform-team root
      Members of the group platform-team may do everything after 'quorate login'
  quorate user add-service shop --no-password && quorate sso bind shop prod/shop
      Pods with the service account shop in the Kubernetes namespace prod log in as shop";

#[derive(Debug, Subcommand)]
pub enum SsoCommand {
    /// Give a role to the members of a group
    Map(Mapping),
    /// Take a role from the members of a group, which ends their streams that need it
    Unmap(Mapping),
    /// List the mapped groups and the bound service accounts, with their users and roles
    List,
    /// Replace a user's password by the token of a Kubernetes service account
    Bind {
        /// User name
        user: String,
        /// Service account
        #[arg(value_name = "NAMESPACE/NAME")]
        account: String,
    },
}

#[derive(Args, Debug)]
pub struct Mapping {
    /// Group, exactly as the provider's ID tokens name it
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    group: String,
    /// Role name
    role: String,
}

pub(super) async fn run(command: With<Required<SsoCommand>>) -> Ending<()> {
    let server = Server::reach(&command.connection).await?;
    let admin = &server.admin;
    match command.arguments.action {
        SsoCommand::Map(Mapping { group, role }) => {
            let user = format!("{GROUP_PREFIX}{group}");
            // First, so that a misspelt role leaves no group behind. The role root need not be added.
            if role != ROOT {
                let request = pb::AuthRoleGetRequest { role: role.clone() };
                server.call(Admin::role_get, request).await?;
            }
            let add = pb::AuthUserAddRequest {
                name: user.clone(),
                hashed_password: External::Group.encode(),
                ..Default::default()
            };
            if is_rejected(&server, admin.user_add(add), &[AuthError::UserExists]).await? {
                let why = format!(
                    "the user {user:?} exists and is not a group; delete it with 'quorate user delete'"
                );
                return Err(failed(why));
            }
            let grant = pb::AuthUserGrantRoleRequest {
                user,
                role: role.clone(),
            };
            server.call(Admin::user_grant_role, grant).await?;
            server.done(
                &format!("Group {group} has the role {role}"),
                &json!({"group": group, "role": role}),
            )
        }
        SsoCommand::Unmap(Mapping { group, role }) => {
            let name = format!("{GROUP_PREFIX}{group}");
            let revoke = pb::AuthUserRevokeRoleRequest {
                name,
                role: role.clone(),
            };
            let unmapped = [AuthError::UserNotFound, AuthError::RoleNotGranted];
            if is_rejected(&server, admin.user_revoke_role(revoke), &unmapped).await? {
                let why = format!(
                    "the group {group:?} is not mapped to the role {role:?}; 'quorate sso list' shows the mappings"
                );
                return Err(Failure::new(Exit::NotFound, why));
            }
            server.done(
                &format!("Group {group} no longer has the role {role}"),
                &json!({"group": group, "role": role}),
            )
        }
        SsoCommand::List => {
            let listing = admin.external_users(ExternalUsersRequest::default());
            let mut users = server.within_timeout(listing).await?.users;
            users.sort_by(|one, other| one.service_account.cmp(&other.service_account));
            const FIELDS: [Field<ExternalUser>; 4] = [
                ("kind", |user| match user.service_account {
                    Some(_) => "service_account".into(),
                    None => "group".into(),
                }),
                ("name", |user| {
                    let group = user.name.strip_prefix(GROUP_PREFIX);
                    user.service_account.as_deref().or(group).into()
                }),
                ("user", |user| json!(user.name)),
                ("roles", |user| json!(user.roles)),
            ];
            server.printer.list(&FIELDS, &users)
        }
        SsoCommand::Bind { user, account } => {
            let bind = pb::AuthUserChangePasswordRequest {
                name: user.clone(),
                // The server chooses the salt.
                hashed_password: External::ServiceAccount {
                    salt: "",
                    account: &account,
                }
                .encode(),
                ..Default::default()
            };
            server.call(Admin::user_change_password, bind).await?;
            server.done(
                &format!("User {user} logs in with the token of service account {account}"),
                &json!({"user": user, "service_account": account}),
            )
        }
    }
}

/// Whether a call fails for one of these reasons, whose usual messages speak of users and not of groups.
async fn is_rejected<T>(
    server: &Server,
    call: impl Future<Output = Result<T, ServiceError>>,
    reasons: &[AuthError],
) -> Result<bool, Failure> {
    let calling = async {
        match call.await {
            Err(error) if reasons.iter().any(|&one| error.is(EtcdError::Auth(one))) => Ok(true),
            other => other.map(|_| false),
        }
    };
    server.within_timeout(calling).await
}
