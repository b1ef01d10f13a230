//! `quorate sso`: the roles of the identity provider's groups, and the users of Kubernetes service accounts.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use quorate_auth::{External, GROUP_PREFIX, ROOT};
use quorate_proto::etcdserverpb as pb;
use serde_json::json;

use super::auth::Server;
use super::{Connection, Ending};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate sso map platform-team root
      Members of the group platform-team may do everything after 'quorate login'
  quorate user add-service shop --no-password && quorate sso bind shop prod/shop
      Pods with the service account shop in the Kubernetes namespace prod log in as shop";

#[derive(Args, Debug)]
pub struct SsoArguments {
    #[command(subcommand)]
    command: SsoCommand,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum SsoCommand {
    /// Give a role to the members of a group
    Map(Mapping),
    /// Take a role from the members of a group, which ends their streams that need it
    Unmap(Mapping),
    /// List the mapped groups and their roles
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
struct Mapping {
    /// Group, exactly as the provider's ID tokens name it
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    group: String,
    /// Role name
    role: String,
}

pub(super) async fn run(
    SsoArguments {
        command,
        connection,
    }: SsoArguments,
) -> Ending {
    let server = Server::reach(&connection).await?;
    let admin = &server.admin;
    match command {
        SsoCommand::Map(Mapping { group, role }) => {
            let user = format!("{GROUP_PREFIX}{group}");
            // First, so that a misspelt role leaves no group behind. The role root need not be added.
            if role != ROOT {
                let role = role.clone();
                server
                    .call(admin.role_get(pb::AuthRoleGetRequest { role }))
                    .await?;
            }
            let add = pb::AuthUserAddRequest {
                name: user.clone(),
                hashed_password: External::Group.encode(),
                ..Default::default()
            };
            server.call(admin.user_add(add)).await?;
            let grant = pb::AuthUserGrantRoleRequest {
                user,
                role: role.clone(),
            };
            server.call(admin.user_grant_role(grant)).await?;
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
            server.call(admin.user_revoke_role(revoke)).await?;
            server.done(
                &format!("Group {group} no longer has the role {role}"),
                &json!({"group": group, "role": role}),
            )
        }
        SsoCommand::List => {
            let mut rows = Vec::new();
            for name in server
                .call(admin.user_list(pb::AuthUserListRequest {}))
                .await?
                .users
            {
                if let Some(group) = name.strip_prefix(GROUP_PREFIX).map(|group| json!(group)) {
                    let found = server
                        .call(admin.user_get(pb::AuthUserGetRequest { name }))
                        .await?;
                    rows.push(vec![group, json!(found.roles)]);
                }
            }
            server.printer.rows(&["group", "roles"], rows)?;
            Ok(0.into())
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
            server.call(admin.user_change_password(bind)).await?;
            server.done(
                &format!("User {user} logs in with the token of service account {account}"),
                &json!({"user": user, "service_account": account}),
            )
        }
    }
}
