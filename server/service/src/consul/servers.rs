//! The members, as Consul's API lists them.

use quorate_server_base::address;

use crate::Permitted;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub id: u64,
    /// Unique in any letter case.
    pub name: String,
    /// The `host:port` for peers, or else for clients.
    pub address: String,
    pub is_voter: bool,
    /// Whether it responds to this member.
    pub is_alive: bool,
    pub is_self: bool,
}

impl Permitted {
    /// The members that have started, which any user may know. An edge node knows none.
    pub fn consul_servers(&self) -> Vec<Server> {
        let Ok(member) = self.site.member() else {
            return Vec::new();
        };
        let (sightings, mut all) = (self.site.registry().members(), Vec::<Server>::new());
        for known in member.node().status().members {
            let (id, mut name) = (known.id, known.member.name);
            if name.is_empty() {
                continue;
            }
            if all
                .iter()
                .any(|other| other.name.eq_ignore_ascii_case(&name))
            {
                name = format!("{name}-{id:x}");
            }
            let mut urls = known
                .member
                .peer_urls
                .iter()
                .chain(&known.member.client_urls);
            let url = urls.find(|url| !address::is_unix(url));
            all.push(Server {
                id,
                name,
                address: url
                    .map_or("127.0.0.1:0", |url| address::bare(url))
                    .to_owned(),
                is_voter: !known.is_learner,
                is_alive: sightings.iter().all(|one| one.id != id || one.down_ms == 0),
                is_self: id == member.options().member_id,
            });
        }
        all
    }
}
