//! Why a login, a request or a change is rejected.

use quorate_types::{Error, ErrorCode};

macro_rules! errors {
    ($($(#[$doc:meta])* $variant:ident = $code:ident, $message:literal;)*) => {
        /// A rejection. Nothing was done.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum AuthError {
            $($(#[$doc])* $variant,)*
        }

        impl AuthError {
            /// Every error.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// etcd's exact text, where etcd has this error: its clients match on it.
            #[must_use]
            pub const fn message(self) -> &'static str {
                match self { $(Self::$variant => concat!("etcdserver: ", $message),)* }
            }

            /// The same in Quorate's own list of codes.
            #[must_use]
            pub const fn error_code(self) -> ErrorCode {
                match self { $(Self::$variant => ErrorCode::$code,)* }
            }
        }
    };
}

errors! {
    /// The request has no credentials, or a new user has no name.
    UserEmpty = Unauthenticated, "user name is empty";
    /// The token is malformed or expired, or its user was deleted or has a new password.
    InvalidToken = Unauthenticated, "invalid auth token";
    /// A JWT predates a change of users or roles.
    OldRevision = Unauthenticated, "revision of auth store is old";
    /// The client certificate was revoked.
    CertificateRevoked = Unauthenticated, "the client certificate was revoked; get a new one with 'quorate cert issue'";
    /// The user is unknown or has no password, or the password is wrong.
    AuthFailed = Unauthenticated, "authentication failed, invalid user ID or password";
    /// The user lacks the right.
    PermissionDenied = PermissionDenied, "permission denied";
    /// This member cannot know yet whether authentication is enabled.
    NotReady = Unavailable, "this member has not received the cluster's state yet; use another member, or try again";
    /// An edge node no longer learns of changes of rights.
    EdgeRejected = Unavailable, "this edge node has stopped serving, because the members reject its credentials or it needs an upgrade; use another server, and see its /readyz for the fix";
    /// A request was forwarded before a member has checked its client's certificate.
    EdgeUnproven = Unavailable, "the edge node has not yet proven this client's certificate to a member; try again";
    /// A server asks to be added over a peer port that does not authenticate it.
    JoinNeedsRoot = PermissionDenied, "authentication is enabled and the peer port requires no certificate, so only root can add a member; run 'quorate member add PEER_URL', then start the member with an empty directory";
    /// A login while authentication is disabled.
    NotEnabled = FailedPrecondition, "authentication is not enabled";
    /// Authentication cannot be enabled without the user `root`.
    RootUserMissing = FailedPrecondition, "root user does not exist";
    /// Authentication cannot be enabled unless the user `root` has the role `root`.
    RootRoleMissing = FailedPrecondition, "root user does not have root role";
    /// The name is taken.
    UserExists = Conflict, "user name already exists";
    /// There is no such user.
    UserNotFound = NotFound, "user name not found";
    /// The name is taken.
    RoleExists = Conflict, "role name already exists";
    /// There is no such role.
    RoleNotFound = NotFound, "role name not found";
    /// A new role has no name.
    RoleEmpty = InvalidArgument, "role name is empty";
    /// The user does not have the role.
    RoleNotGranted = FailedPrecondition, "role is not granted to the user";
    /// The role has no permission on exactly these keys or services.
    PermissionNotGranted = FailedPrecondition, "permission is not granted to the role";
    /// A grant without a permission.
    PermissionNotGiven = InvalidArgument, "permission not given";
    /// An empty key range, or a change that would lock root out.
    InvalidManagement = InvalidArgument, "invalid auth management";
    /// See [`MAX_USERS`](crate::MAX_USERS).
    TooManyUsers = ResourceExhausted, "user limit reached (10000); delete some users";
    /// See [`MAX_ROLES`](crate::MAX_ROLES).
    TooManyRoles = ResourceExhausted, "role limit reached (10000); delete some roles";
    /// See [`MAX_ROLES_PER_USER`](crate::MAX_ROLES_PER_USER).
    TooManyGrants = ResourceExhausted, "a user can have at most 100 roles; revoke some";
    /// See [`MAX_PERMISSIONS_PER_ROLE`](crate::MAX_PERMISSIONS_PER_ROLE).
    TooManyPermissions = ResourceExhausted, "a role can have at most 1000 permissions; use prefixes, or a second role";
    /// See [`MAX_BYTES`](crate::MAX_BYTES).
    TooLarge = ResourceExhausted, "users and roles have reached their size limit (16 MiB); delete some";
}

impl AuthError {
    /// Whether the server cannot judge the request at the moment, so that another may accept it.
    #[must_use]
    pub const fn is_unavailable(self) -> bool {
        matches!(self.error_code(), ErrorCode::Unavailable)
    }
}

impl std::fmt::Display for AuthError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.message())
    }
}

impl std::error::Error for AuthError {}

impl From<AuthError> for Error {
    fn from(error: AuthError) -> Self {
        Self::new(error.error_code(), error.message())
    }
}
