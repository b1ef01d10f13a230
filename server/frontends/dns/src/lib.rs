//! Services as DNS names, on the addresses of `--listen-dns`. `quorate_dns` has the names and the wire format.
//!
//! - `settings`: the flags; `listener`: the sockets and their threads; `responder`: the lookups; `metrics`.

mod listener;
mod metrics;
mod responder;
mod settings;

use clap::Arg;
use quorate_server_api::{FrontEnd, Host, WriteMetrics};
use quorate_server_base::failure::{Exit, Failure, no_resources};
use quorate_server_config::{Config, FrontEndSettings};

use self::listener::{DnsSockets, DnsThreads};
use self::responder::Responder;
use self::settings::DnsArguments;

/// The DNS front end.
#[derive(Default)]
pub struct Dns {
    settings: DnsArguments,
    sockets: DnsSockets,
    threads: Option<DnsThreads>,
}

impl FrontEnd for Dns {
    fn flags(&self) -> Vec<Arg> {
        FrontEndSettings::flags_of::<DnsArguments>()
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        Some(metrics::write)
    }

    fn bind(&mut self, config: &mut Config) -> Result<(), Failure> {
        self.settings = config.front_ends.parse()?;
        self.sockets = DnsSockets::bind(self.settings.addresses())?;
        config.front_end_sockets.extend(self.sockets.addresses());
        Ok(())
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        if self.settings.is_unused() {
            tracing::warn!(
                "--dns-domain, --dns-user, --dns-ttl and --dns-resolver have no effect without --listen-dns"
            );
        }
        let own = host.edge_user.as_deref();
        if let Some(user) = self
            .settings
            .user()
            .filter(|user| host.server.is_edge() && own != Some(user))
        {
            let why = format!(
                "DNS on an edge node acts as the edge node's own user, which is not {user:?}; remove --dns-user, and grant that user the right to discover"
            );
            return Err(Failure::new(Exit::Usage, why));
        }
        let responder = Responder::new(&self.settings, host);
        // An edge node starts again on the same sockets when its cluster is replaced.
        let threads = self.sockets.serve(responder, host).map_err(no_resources)?;
        host.addresses.push(("dns", threads.addresses.clone()));
        self.threads = Some(threads);
        Ok(())
    }

    fn stop(&mut self) {
        (self.threads, self.sockets) = Default::default();
    }
}
