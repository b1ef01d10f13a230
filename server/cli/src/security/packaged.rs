//! The default credentials on a machine, or in a container, that runs the packaged server: that server's `root.pem`.
//!
//! Only a command without any connection option gets them. They are not passed on to a child process or to Envoy, so no
//! application becomes root unasked.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use quorate::raw::Dialer;
use quorate::{Builder, Error, ErrorCode};

use super::Security;
use crate::Connection;

/// In the data directory of the image, the deb, the rpm and the archive's unit.
const ROOT_CREDENTIALS: &str = "/var/lib/quorate/root.pem";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_PROBE_BYTES: u64 = 1024;

impl Connection {
    /// The builder's dialer, with the packaged server's credentials if nothing else says how to connect.
    pub(crate) fn dialer_of(&self, builder: Builder) -> Result<Dialer, Error> {
        let dialer = builder.clone().dialer()?;
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, 2379));
        // A token and a saved login show only in the dialer.
        let is_default = dialer.is_anonymous()
            && self.security.is_unset()
            && self.endpoints == [server.to_string()]
            && !self.backup.is_used(&self.endpoints);
        if !is_default {
            return Ok(dialer);
        }
        match File::open(ROOT_CREDENTIALS).map_err(|error| error.kind()) {
            Ok(_) => builder.credentials(ROOT_CREDENTIALS).dialer(),
            // Other users cannot see whether the directory has the file, and a server without TLS must still serve them.
            Err(io::ErrorKind::PermissionDenied) if requires_tls(server).unwrap_or(false) => {
                let message = format!(
                    "{server} requires TLS, and you may not read {ROOT_CREDENTIALS}; run the command with sudo, or get \
                     credentials of your own from 'sudo quorate cert issue'"
                );
                Err(Error::new(ErrorCode::Unauthenticated, message))
            }
            Err(_) => Ok(dialer),
        }
    }
}

impl Security {
    /// Whether no option is given. An empty value counts as given: it asks for no credentials.
    fn is_unset(&self) -> bool {
        matches!(
            self,
            Self {
                credentials: None,
                tls_ca: None,
                tls_cert: None,
                tls_key: None,
                tls_server_name: None,
                user: None,
                password_file: None,
            }
        )
    }
}

/// Whether the server rejects a plaintext request for the lack of TLS.
fn requires_tls(server: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect_timeout(&server, PROBE_TIMEOUT)?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.take(MAX_PROBE_BYTES).read_to_string(&mut response)?;
    Ok(response.contains(quorate_tls::TLS_REQUIRED))
}
