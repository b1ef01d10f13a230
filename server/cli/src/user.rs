//! `quorate user`: users, their passwords and their roles.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use quorate::ErrorCode;
use quorate_auth::PERSON_PREFIX;
use quorate_proto::authpb::UserAddOptions;
use quorate_proto::etcdserverpb::{
    AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest,
};
use quorate_proto::v1::{CreateServiceIdentityRequest, ExternalUser, ExternalUsersRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_types::input::text;
use serde_json::json;

use super::auth::Server;
use super::output::Format;
use super::registry_calls::key;
use super::{Ending, Required, With, role, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate user add alice
      Prompt for the new password, or read it from standard input
  quorate user grant-role alice operators
  quorate user add-service shop --new-password-file shop.password
      Create a user and a role that may register the service shop and discover all services";

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user
    Add {
        /// User name
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        #[command(flatten)]
        password: FirstPassword,
    },
    /// Create a service identity: a user and a role that may register one service and discover all
    AddService {
        /// Service name
        service: String,
        #[command(flatten)]
        password: FirstPassword,
    },
    /// Show a user's roles, and its groups or service account
    Get {
        /// User name
        name: String,
        /// Also show the rights of each role
        #[arg(long)]
        detail: bool,
    },
    /// List the users
    List,
    /// Delete a user, which ends its streams and removes its sessions' instances
    Delete {
        /// User name
        name: String,
    },
    /// Change a user's password, which ends its tokens and streams
    Passwd {
        /// User name
        name: String,
        #[command(flatten)]
        password: NewPassword,
    },
    /// Give a user a role
    GrantRole(Membership),
    /// Take a role from a user
    RevokeRole(Membership),
}

#[derive(Args, Debug)]
pub struct Membership {
    /// User name
    name: String,
    /// Role name
    role: String,
}

#[derive(Args, Debug)]
pub struct NewPassword {
    /// Read the new password from the first line of this file, or of standard input for - [default: a prompt on a
    /// terminal, otherwise standard input]
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    /// Set to false to read the new password from standard input, as in etcdctl
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          conflicts_with = "new_password_file", hide = true)]
    interactive: Option<bool>,
}

#[derive(Args, Debug)]
pub struct FirstPassword {
    #[command(flatten)]
    password: NewPassword,
    /// Set no password: the user logs in with a client certificate that has its name as the common name
    #[arg(long, conflicts_with = "new_password_file")]
    no_password: bool,
}

pub(super) async fn run(command: With<Required<UserCommand>>) -> Ending<()> {
    let server = &Server::reach(&command.connection).await?;
    let done = |sentence: String, user: String, role: String| {
        server.done(&sentence, &json!({"user": user, "role": role}))
    };
    match command.arguments.action {
        UserCommand::Add { name, password } => {
            if name.starts_with(PERSON_PREFIX) && !password.no_password {
                let why =
                    "a person who logs in by single sign-on has no password; add --no-password";
                return Err(usage(why));
            }
            if name.contains(':') && !password.no_password {
                return Err(usage(
                    "a password in the form NAME:PASSWORD would show in process listings; give the name alone, and \
                     the password at the prompt, on standard input or with --new-password-file",
                ));
            }
            let request = AuthUserAddRequest {
                name: name.clone(),
                password: password.read(&name)?,
                options: Some(UserAddOptions {
                    no_password: password.no_password,
                }),
                ..Default::default()
            };
            server.call(Admin::user_add, request).await?;
            server.done(&format!("User {name} created"), &json!({"user": name}))
        }
        UserCommand::AddService { service, password } => {
            let request = CreateServiceIdentityRequest {
                service: Some(key(&command.connection, &service)),
                password: password.read(&service)?,
            };
            let created = server.call(Admin::create_service_identity, request).await?;
            let (user, role) = (created.user, created.role);
            let sentence = format!(
                "User {user} created with role {role}: it may register {service} and discover all services"
            );
            done(sentence, user, role)
        }
        UserCommand::Get { name, detail } => get(server, name, detail).await,
        UserCommand::List => {
            let listed = server
                .call(Admin::user_list, AuthUserListRequest {})
                .await?;
            let rows = listed.users.into_iter().map(|name| vec![name.into()]);
            server.printer.rows(&["user"], rows.collect())
        }
        UserCommand::Delete { name } => {
            let request = AuthUserDeleteRequest { name: name.clone() };
            server.call(Admin::user_delete, request).await?;
            server.done(&format!("User {name} deleted"), &json!({"user": name}))
        }
        UserCommand::Passwd { name, password } => {
            let request = AuthUserChangePasswordRequest {
                name: name.clone(),
                password: password.read(&name)?,
                ..Default::default()
            };
            server.call(Admin::user_change_password, request).await?;
            server.done("Password updated", &json!({"user": name}))
        }
        UserCommand::GrantRole(Membership { name, role }) => {
            let request = AuthUserGrantRoleRequest {
                user: name.clone(),
                role: role.clone(),
            };
            server.call(Admin::user_grant_role, request).await?;
            done(format!("Role {role} is granted to user {name}"), name, role)
        }
        UserCommand::RevokeRole(Membership { name, role }) => {
            let request = AuthUserRevokeRoleRequest {
                name: name.clone(),
                role: role.clone(),
            };
            server.call(Admin::user_revoke_role, request).await?;
            // The role is revoked, so a failure of this check is no failure of the command.
            if name.starts_with(PERSON_PREFIX)
                && let Ok(person) = external(server, &name).await
                && person.roles.contains(&role)
            {
                warn(
                    "the user still has the role through a group; see 'quorate user get' and 'quorate sso list'",
                );
            }
            done(
                format!("Role {role} is revoked from user {name}"),
                name,
                role,
            )
        }
    }
}

async fn get(server: &Server, name: String, detail: bool) -> Ending<()> {
    let request = AuthUserGetRequest { name: name.clone() };
    let names = server.call(Admin::user_get, request).await?.roles;
    let external = external(server, &name).await?;
    let mut document = json!({"user": name, "roles": names});
    let mut lines = vec![format!("User: {name}")];
    if let Some(account) = external.service_account {
        lines.push(format!("Service account: {account}"));
        document["service_account"] = json!(account);
    }
    if !external.groups.is_empty() {
        lines.push(format!("Groups: {}", external.groups.join(", ")));
        document["groups"] = json!(external.groups);
    }
    let mut roles = Vec::new();
    if detail {
        for name in names {
            roles.push(role::rights(server, name).await?);
        }
        document["roles"] = roles.iter().map(role::document).collect();
    } else {
        lines.push(format!("Roles: {}", names.join(" ")).trim_end().to_owned());
    }
    if server.printer.format() == Format::Json {
        server.printer.json(&document)?;
    } else {
        lines
            .iter()
            .try_for_each(|line| server.printer.line(line))?;
        if detail {
            role::print_table(server, &roles)?;
        }
    }
    Ok(())
}

/// Empty for a local user, and from etcd.
async fn external(server: &Server, name: &str) -> Result<ExternalUser, Failure> {
    let user = name.to_owned();
    let reading = async {
        let request = ExternalUsersRequest { user };
        match server.admin.external_users(request).await {
            Err(error) if error.code() == ErrorCode::Unimplemented => Ok(None),
            other => other.map(|mut found| found.users.pop()),
        }
    };
    Ok(server.within_timeout(reading).await?.unwrap_or_default())
}

impl FirstPassword {
    /// Empty for `--no-password`.
    fn read(&self, user: &str) -> Result<String, Failure> {
        if self.no_password {
            return Ok(String::new());
        }
        self.password.read(user)
    }
}

impl NewPassword {
    fn read(&self, user: &str) -> Result<String, Failure> {
        let stdin = std::io::stdin();
        let password = match self.new_password_file.as_deref() {
            Some(path) if path != Path::new("-") => password_in(path)
                .map_err(|error| format!("cannot read {}: {error}", path.display())),
            None if self.interactive.unwrap_or_else(|| stdin.is_terminal()) => prompt(user),
            _ => text::first_line(stdin.lock())
                .map_err(|error| format!("cannot read standard input: {error}")),
        };
        match password {
            Ok(password) if password.is_empty() => Err(usage(
                "the new password is empty; give one at the prompt, on standard input or with --new-password-file",
            )),
            other => other.map_err(usage),
        }
    }
}

fn prompt(user: &str) -> Result<String, String> {
    let ask = |question: String| {
        rpassword::prompt_password(question)
            .map_err(|error| format!("cannot prompt for the password: {error}"))
    };
    let user = user.escape_debug();
    let password = ask(format!("New password of {user}: "))?;
    if password != ask(format!("New password of {user} again: "))? {
        return Err("the passwords differ; nothing was changed".to_owned());
    }
    Ok(password)
}

/// The first line of a file.
pub(super) fn password_in(path: &Path) -> Result<String, String> {
    let file = quorate_server_config::open(path)?;
    let password = text::first_line(&file)?;
    // A pipe may stay open after its line.
    let whole = path
        .is_file()
        .then(|| quorate_server_config::open(path).and_then(text::secret));
    if !password.is_empty() && whole.is_some_and(|whole| whole.as_ref() != Ok(&password)) {
        warn(format!(
            "the password is only the first line of {}; a login with this file sends the other lines too, and \
             fails; remove them",
            path.display()
        ));
    }
    Ok(password)
}
