//! Tracks the addresses and CAs of a link's home (exporting) cluster, and decides when another cluster replaces it.
//! Pure.

use std::time::{Duration, Instant};

use quorate_proto::v1::{ExportHeartbeat, LinkHome, LinkToken};
use quorate_server_base::address;
use quorate_server_base::links::token::MAX_ADDRESSES;

/// Maximum number of CA pins kept. The earlier CAs are for a home that is restored from before a rotation.
const MAX_PINS: usize = 4;
const PIN_BYTES: usize = 32;
/// Maximum length of an address. A scheme, the longest DNS name and a port fit.
const MAX_ADDRESS_BYTES: usize = 270;

/// How long a primary must be without a leader, or unreachable, before another cluster takes its place.
const LOST_AFTER: Duration = Duration::from_secs(5);
/// The same if both have worked at once, as in a drill.
const CONTESTED_LOST_AFTER: Duration = Duration::from_secs(300);
/// A cluster that has not responded for this long has been discarded.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Keeps a link with a primary that works, even if a copy of it is promoted.
pub(super) struct Liveness {
    /// The last heartbeat of the known home with a leader, or the start of the link.
    primary_at: Instant,
    /// The first and the last heartbeat of another primary.
    rival: Option<(Instant, Instant)>,
}

impl Liveness {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            primary_at: now,
            rival: None,
        }
    }

    pub(super) fn admit(
        &mut self,
        known: &LinkHome,
        heartbeat: &ExportHeartbeat,
        now: Instant,
    ) -> Result<(), &'static str> {
        let Some(heard) = heartbeat.home.as_ref().filter(|it| !it.is_standby) else {
            return Ok(());
        };
        if known.is_standby || [0, heard.cluster_id].contains(&known.cluster_id) {
            if !heartbeat.lacks_leader {
                self.primary_at = now;
            }
            return Ok(());
        }
        if is_replaced(known, heard) {
            return Ok(());
        }
        let recent = self.rival.filter(|(_, last)| now < *last + RIVAL_TIMEOUT);
        let since = recent.map_or(now, |(first, _)| first);
        let wait = if self.primary_at > since {
            CONTESTED_LOST_AFTER
        } else {
            LOST_AFTER
        };
        self.rival = (now < self.primary_at + wait).then_some((since, now));
        match self.rival {
            None => Ok(()),
            Some(_) => Err(
                "the home has a second primary; unless the first is lost, run 'quorate standby demote' or 'quorate standby forget' there",
            ),
        }
    }
}

fn is_replaced(known: &LinkHome, heard: &LinkHome) -> bool {
    !heard.is_standby && (1..known.epoch).contains(&heard.epoch)
}

/// Checks that the cluster which describes itself as `heard` at `address` may take the place of the known one.
fn check(known: &LinkHome, heard: &LinkHome, address: &str) -> Result<(), &'static str> {
    if known.cluster_id == 0 || known.cluster_id == heard.cluster_id {
        return Ok(());
    }
    // A standby can be a region of its own, and gets another id when it is restored.
    if heard.is_standby && (!known.is_standby || is_of_standby(known, address)) {
        return Err(
            "the server is of a standby of the home cluster; promote that if the primary is lost",
        );
    }
    if is_replaced(known, heard) {
        return Err(
            "the server's cluster was replaced by a promotion or a restore; to use it all the same, run 'quorate link import' again",
        );
    }
    Ok(())
}

/// Takes in a heartbeat from `address`, unless it fails [`check`].
pub(super) fn learn(
    known: &mut LinkHome,
    heartbeat: &ExportHeartbeat,
    address: &str,
) -> Result<(), &'static str> {
    let mut heard = heartbeat.home.clone().unwrap_or_default();
    check(known, &heard, address)?;
    if heartbeat.lacks_leader && !known.addresses.is_empty() {
        return Ok(());
    }
    for list in [&mut heard.addresses, &mut heard.standby_addresses] {
        list.retain(|one| one.len() <= MAX_ADDRESS_BYTES);
        list.truncate(MAX_ADDRESSES);
    }
    heard.ca_pins.truncate(1);
    heard.ca_pins.retain(|pin| pin.len() == PIN_BYTES);
    for pin in &known.ca_pins {
        if heard.ca_pins.len() < MAX_PINS && !heard.ca_pins.contains(pin) {
            heard.ca_pins.push(pin.clone());
        }
    }
    *known = heard;
    Ok(())
}

pub(super) fn is_of_standby(known: &LinkHome, address: &str) -> bool {
    let has = |list: &[String]| list.iter().any(|one| address::same(one, address));
    has(&known.standby_addresses) && !has(&known.addresses)
}

/// The addresses to connect to. Those of the token stay, because the home may be restored there.
pub(super) fn addresses<'a>(token: &'a LinkToken, known: &'a LinkHome) -> Vec<&'a String> {
    // Another machine's loopback address would lead to this one.
    let is_here = token.addresses.iter().any(|one| address::is_local(one));
    let learned = known.addresses.iter().chain(&known.standby_addresses);
    let learned =
        learned.filter(|one| !token.has_fixed_addresses && (is_here || !address::is_local(one)));
    let mut all: Vec<&String> = Vec::new();
    for one in token.addresses.iter().chain(learned) {
        if !all.iter().any(|other| address::same(other, one)) {
            all.push(one);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(cluster_id: u64, epoch: u64, is_standby: bool) -> LinkHome {
        LinkHome {
            cluster_id,
            epoch,
            is_standby,
            addresses: vec![format!("c{cluster_id}:1")],
            standby_addresses: vec!["c2:1".to_owned(), "127.0.0.1:1".to_owned()],
            ca_pins: vec![vec![epoch as u8; PIN_BYTES]],
        }
    }

    #[test]
    fn a_primary_is_left_only_when_it_is_lost_or_demoted() {
        let start = Instant::now();
        // The second at which the link moves to a standby that is promoted at 10.
        let moves_at = |works_until: u64, is_demoted| {
            let (mut liveness, known) = (Liveness::new(start), cluster(1, 1, is_demoted));
            let mut hear = |id, second| {
                let heartbeat = ExportHeartbeat {
                    home: Some(cluster(id, id, false)),
                    lacks_leader: id == 1 && second > works_until,
                    ..Default::default()
                };
                liveness
                    .admit(&known, &heartbeat, start + Duration::from_secs(second))
                    .is_ok()
            };
            (0..1_000_u64).find(|&second| hear(1, second) && second >= 10 && hear(2, second))
        };
        assert_eq!(moves_at(8, false), Some(13));
        assert_eq!(moves_at(20, false), Some(320));
        assert_eq!(moves_at(1_000, false), None);
        assert_eq!(moves_at(1_000, true), Some(10));
    }

    #[test]
    fn only_a_later_primary_replaces_the_home() {
        for (case, known, heard, is_taken) in [
            ("a standby", (1, 5, false), (2, 5, true), false),
            ("an unannounced one", (1, 5, false), (3, 5, true), false),
            ("demoted", (1, 5, false), (1, 5, true), true),
            ("during a switchover", (1, 5, true), (2, 5, true), false),
            ("promoted", (1, 5, false), (2, 6, false), true),
            ("the former primary", (2, 6, false), (1, 5, false), false),
            (
                "restored from a snapshot without an installation",
                (1, 5, false),
                (0, 0, false),
                true,
            ),
            (
                "a standby's own region, restored",
                (1, 5, true),
                (3, 4, true),
                true,
            ),
        ] {
            let [known, heard] = [known, heard].map(|it| cluster(it.0, it.1, it.2));
            let checked = check(&known, &heard, &heard.addresses[0]);
            assert_eq!(checked.is_ok(), is_taken, "{case}");
        }
    }

    #[test]
    fn members_with_a_leader_give_the_newest_cas_and_the_routable_addresses() {
        let mut known = LinkHome::default();
        for number in 1..=9 {
            let heartbeat = ExportHeartbeat {
                home: Some(cluster(number, number, false)),
                lacks_leader: number == 9,
                ..Default::default()
            };
            learn(&mut known, &heartbeat, "c1:1").unwrap();
        }
        assert_eq!(known.ca_pins, [8, 7, 6, 5].map(|it| vec![it; PIN_BYTES]));
        let mut token = LinkToken {
            addresses: vec!["c1:1".to_owned()],
            ..Default::default()
        };
        assert_eq!(addresses(&token, &known), ["c1:1", "c8:1", "c2:1"]);
        token.has_fixed_addresses = true;
        assert_eq!(addresses(&token, &known), ["c1:1"]);
    }
}
