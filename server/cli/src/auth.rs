//! `quorate auth`, and what it shares with `quorate user` and `quorate role`.

use clap::Subcommand;
use quorate::ErrorCode;
use quorate_auth::AuthError;
use quorate_proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest,
    AuthUserGetRequest, AuthUserGrantRoleRequest,
};
use quorate_proto::v1::WhoAmIRequest;
use quorate_server_admin::{Admin, Rpc};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_store::EtcdError;
use serde_json::{Value, json};

use super::admin::answer;
use super::output::{Format, Printer};
use super::reach::first;
use super::{Connection, Ending, Required, With, role};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate user add root && quorate auth enable
      Require a login for everything but the health checks
  quorate auth whoami --user alice
      Show alice's roles and rights";

/// The user and the role that may do everything.
pub(super) const ROOT: &str = "root";

#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Turn authentication on. The user root must exist, and gets the role root
    Enable,
    /// Turn authentication off. Users and roles are kept
    Disable,
    /// Show whether authentication is on, and the revision of the users and roles
    Status,
    /// Show the user of this connection, with its roles and rights; needs no quorum
    Whoami,
}

pub(super) async fn run(command: With<Required<AuthCommand>>) -> Ending<()> {
    let server = Server::reach(&command.connection).await?;
    match command.arguments.action {
        AuthCommand::Enable => {
            enable(&server).await?;
            server.done("Authentication enabled", &json!({"enabled": true}))
        }
        AuthCommand::Disable => {
            let request = AuthDisableRequest {};
            server.call(Admin::auth_disable, request).await?;
            server.done("Authentication disabled", &json!({"enabled": false}))
        }
        AuthCommand::Status => {
            let request = AuthStatusRequest {};
            let status = server.call(Admin::auth_status, request).await?;
            let (enabled, revision) = (status.enabled, status.auth_revision);
            let state = if enabled { "enabled" } else { "disabled" };
            server.done(
                &format!("Authentication {state}; auth revision {revision}"),
                &json!({"enabled": enabled, "auth_revision": revision}),
            )
        }
        AuthCommand::Whoami => whoami(&server).await,
    }
}

/// Gives the user root its role if it lacks it, as etcdctl does.
async fn enable(server: &Server) -> Result<(), Failure> {
    let enabling = async {
        // An attempt without the role would leave a failure in the audit log. Enabling reports any other fault.
        let name = ROOT.to_owned();
        let root = server.admin.user_get(AuthUserGetRequest { name }).await;
        let lacks_role = root.is_ok_and(|root| root.roles.iter().all(|role| role != ROOT));
        if !lacks_role {
            return server.admin.auth_enable(AuthEnableRequest {}).await;
        }
        let name = ROOT.to_owned();
        match server.admin.role_add(AuthRoleAddRequest { name }).await {
            Err(status) if !status.is(EtcdError::Auth(AuthError::RoleExists)) => {
                return Err(status);
            }
            _ => {}
        }
        let (user, role) = (ROOT.to_owned(), ROOT.to_owned());
        let grant = AuthUserGrantRoleRequest { user, role };
        server.admin.user_grant_role(grant).await?;
        server.admin.auth_enable(AuthEnableRequest {}).await
    };
    server.within_timeout(enabling).await.map(drop)
}

async fn whoami(server: &Server) -> Ending<()> {
    let request = WhoAmIRequest {};
    let me = server.call(Admin::who_am_i, request).await?;
    if server.printer.format() == Format::Json {
        server.printer.json(&json!({
            "auth_enabled": me.auth_enabled,
            "user": me.auth_enabled.then_some(&me.user),
            "roles": me.roles.iter().map(role::document).collect::<Vec<_>>(),
            "auth_revision": me.auth_revision,
        }))
    } else if me.auth_enabled {
        server.printer.line(&format!("User: {}", me.user))?;
        role::print_table(server, &me.roles)
    } else {
        server
            .printer
            .line("Authentication is disabled: every client may do everything")
    }
}

/// The first server that responds, and how to print what it says.
pub(super) struct Server {
    pub(super) admin: Admin,
    timeout: std::time::Duration,
    pub(super) printer: Printer,
}

impl Server {
    /// Finds a server with a harmless request, so that a change is sent only once.
    pub(super) async fn reach(connection: &Connection) -> Result<Self, Failure> {
        let probe = |channel: Admin| async move {
            match channel.who_am_i(WhoAmIRequest {}).await {
                Err(status)
                    if matches!(status.code(), ErrorCode::Unavailable | ErrorCode::Internal) =>
                {
                    Err(status)
                }
                // The request that follows reports any other error, if it has it too.
                _ => Ok(channel),
            }
        };
        Ok(Self {
            admin: first(connection, probe).await?,
            timeout: connection.request_timeout,
            printer: Printer::new(connection.output),
        })
    }

    /// Awaits a response within the request timeout.
    pub(super) async fn call<R, T>(&self, rpc: Rpc<R, T>, request: R) -> Result<T, Failure> {
        self.within_timeout(rpc(&self.admin, request)).await
    }

    /// The same for several requests, or one whose errors the caller sorts first.
    pub(super) async fn within_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, Failure> {
        match tokio::time::timeout(self.timeout, call).await {
            Ok(Err(status)) => advised(&status).map_or_else(|| answer(Err(status)), Err),
            Ok(response) => answer(response),
            Err(_) => Err(Failure::new(
                Exit::Unavailable,
                format!(
                    "no response within {:?}, and a change may still take effect; check 'quorate status', or raise \
                     --request-timeout",
                    self.timeout
                ),
            )),
        }
    }

    /// Ends a command with a sentence, or with a JSON document.
    pub(super) fn done(&self, sentence: &str, document: &Value) -> Ending<()> {
        self.printer.step(&[sentence], document)
    }
}

/// Says on stderr that a listing holds only what the user may discover.
pub(super) fn warn_if_filtered(is_filtered: bool) {
    if is_filtered {
        warn("only services that this user may discover are included; see 'quorate auth whoami'");
    }
}

/// Adds a next step and an exit code to etcd's errors, most of which share one gRPC code.
fn advised(status: &ServiceError) -> Option<Failure> {
    let text = status.message().trim_start_matches("etcdserver: ");
    let Kind::Rejected(EtcdError::Auth(reason)) = status.kind() else {
        return None;
    };
    let (exit, advice) = match reason {
        AuthError::UserNotFound => (Exit::NotFound, "'quorate user list' shows the users"),
        AuthError::RoleNotFound => (Exit::NotFound, "'quorate role list' shows the roles"),
        AuthError::RoleNotGranted => (Exit::NotFound, "'quorate user get' shows its roles"),
        AuthError::PermissionNotGranted => (
            Exit::NotFound,
            "name it exactly as it was granted; 'quorate role get' shows that",
        ),
        AuthError::UserExists => (Exit::Failed, "'quorate user get' shows it"),
        AuthError::RoleExists => (Exit::Failed, "'quorate role get' shows it"),
        AuthError::UserEmpty => (
            Exit::Failed,
            "authentication is enabled, so log in with --user or --credentials",
        ),
        AuthError::RootUserMissing => (Exit::Failed, "create it with 'quorate user add root'"),
        AuthError::InvalidManagement => (
            Exit::Usage,
            "a key range must not be empty, and the user root keeps the role root while authentication is on",
        ),
        _ => return None,
    };
    Some(Failure::new(exit, format!("{text}; {advice}")))
}
