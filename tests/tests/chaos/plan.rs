//! What goes wrong, and when: drawn from a seed, and from nothing else.

use std::time::Duration;

use fastrand::Rng;

/// What is tested when nobody names a seed and a time: every kind of fault.
pub(crate) const USUAL_SEED: u64 = 90;
pub(crate) const USUAL_SECONDS: u64 = 25;

/// A member does nothing about a hung or slow disk before this time.
const DISK_NOTICED_AFTER: Duration = Duration::from_secs(3);

/// One thing that goes wrong. Members are numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// SIGKILL.
    Kill(usize),
    /// SIGKILL for all of them.
    KillAll,
    /// SIGTERM: it hands over what it can.
    Restart(usize),
    /// SIGSTOP: it finds out later that time has passed.
    Pause(usize),
    /// Nobody reaches it, and it reaches nobody.
    Isolate(usize),
    /// The packets of one to another are lost; those the other way arrive.
    Cut { from: usize, to: usize },
    /// Packets between it and the others take so long, and so many in a hundred are lost.
    Slow {
        member: usize,
        delay: Duration,
        loss: u8,
    },
    /// Its time of day jumps, and jumps back when it is over.
    Clock { member: usize, seconds: i64 },
    /// Not a byte is left on its disk.
    DiskFull(usize),
    /// No sync of its disk returns.
    DiskHung(usize),
    /// Each sync of its disk takes so long.
    DiskSlow { member: usize, millis: i64 },
}

/// Something that happens to the data directory of a member, which must then be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accident {
    /// The log and the store are deleted.
    Wipe { keeps_identity: bool },
    /// An older copy is put back.
    RollBack,
    /// A bit of a stored value flips.
    FlipBit,
}

/// Faults that begin and end together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// How long all is well before.
    pub(crate) quiet: Duration,
    pub(crate) faults: Vec<Fault>,
    pub(crate) lasts: Duration,
    /// Happens to this member once the faults are over. It takes as long as it takes, on top of the plan's time.
    pub(crate) accident: Option<(Accident, usize)>,
}

/// The steps that fit into a time.
pub(crate) fn draw(seed: u64, members: usize, time: Duration) -> Vec<Step> {
    let mut random = Rng::with_seed(seed);
    let (mut steps, mut deck) = (Vec::new(), Vec::new());
    // A generator of their own, so that a seed's faults do not depend on them.
    let (mut accident_random, mut accident_deck) = (Rng::with_seed(!seed), Vec::new());
    let mut left = time;
    loop {
        let mut step = Step {
            // Sometimes in the middle of an election, sometimes when all are at work again.
            quiet: Duration::from_millis(if random.bool() {
                random.u64(50..400)
            } else {
                random.u64(1_000..2_500)
            }),
            // Now and then as many as make a majority.
            faults: (0..random.usize(2..members + 2) / 2)
                .map(|_| fault(&mut deck, members, &mut random))
                .collect(),
            // From shorter than an election takes to longer.
            lasts: Duration::from_millis(random.u64(100..3_000)),
            // Removing a member takes a majority without it.
            accident: (members > 2 && steps.len().is_multiple_of(3))
                .then(|| accident(&mut accident_deck, members, &mut accident_random)),
        };
        let is_of_disk =
            |fault: &Fault| matches!(fault, Fault::DiskHung(_) | Fault::DiskSlow { .. });
        if step.faults.iter().any(is_of_disk) {
            step.lasts += DISK_NOTICED_AFTER;
        }
        let Some(rest) = left.checked_sub(step.quiet + step.lasts) else {
            return steps;
        };
        left = rest;
        steps.push(step);
    }
}

/// How many kinds of faults there are.
const KINDS: u8 = 11;

/// Kinds are drawn as from a deck of cards, so that a short plan has them all.
fn fault(deck: &mut Vec<u8>, members: usize, random: &mut Rng) -> Fault {
    if deck.is_empty() {
        deck.extend(0..KINDS);
    }
    let member = random.usize(..members);
    match deck.swap_remove(random.usize(..deck.len())) {
        0 => Fault::Kill(member),
        1 => Fault::KillAll,
        2 => Fault::Restart(member),
        3 => Fault::Pause(member),
        4 => Fault::Isolate(member),
        5 => Fault::Cut {
            from: member,
            to: (member + random.usize(1..members)) % members,
        },
        6 => Fault::Slow {
            member,
            delay: Duration::from_millis(random.u64(5..200)),
            loss: random.u8(..30),
        },
        7 => Fault::Clock {
            member,
            seconds: random.i64(-100_000..100_000),
        },
        8 => Fault::DiskFull(member),
        9 => Fault::DiskHung(member),
        _ => Fault::DiskSlow {
            member,
            millis: random.i64(50..1_000),
        },
    }
}

fn accident(deck: &mut Vec<Accident>, members: usize, random: &mut Rng) -> (Accident, usize) {
    if deck.is_empty() {
        let keeps_identity = random.bool();
        deck.extend([
            Accident::Wipe { keeps_identity },
            Accident::RollBack,
            Accident::FlipBit,
        ]);
    }
    let accident = deck.swap_remove(random.usize(..deck.len()));
    (accident, random.usize(..members))
}

#[test]
fn the_plan_depends_on_the_seed_alone_and_fits_its_time() {
    let time = Duration::from_secs(60);
    assert_eq!(draw(7, 3, time), draw(7, 3, time));
    assert_ne!(draw(7, 3, time), draw(8, 3, time));
    // A longer run begins as a shorter one does.
    assert!(draw(7, 3, 2 * time).starts_with(&draw(7, 3, time)));
    let length: Duration = draw(7, 3, time)
        .iter()
        .map(|step| step.quiet + step.lasts)
        .sum();
    assert!(length <= time && length > time / 2, "{length:?}");
}

#[test]
fn the_usual_plan_has_every_kind_of_fault() {
    let usual = draw(USUAL_SEED, 3, Duration::from_secs(USUAL_SECONDS));
    let faults = usual.iter().flat_map(|step| &step.faults);
    let kinds: std::collections::HashSet<_> = faults.map(std::mem::discriminant).collect();
    assert_eq!(kinds.len(), usize::from(KINDS), "{usual:#?}");
    // The first three are a whole deck.
    let accidents = usual.iter().filter_map(|step| step.accident);
    assert!(accidents.count() >= 3, "{usual:#?}");
}

/// `make verify` keeps this seed, which has failed.
#[test]
fn the_kept_seed_still_draws_its_plan() {
    let plan = draw(30_331, 3, Duration::from_secs(60));
    assert_eq!(plan.len(), 17);
    let slow = Fault::DiskSlow {
        member: 0,
        millis: 849,
    };
    assert_eq!(plan[0].faults, [slow, Fault::DiskFull(1)]);
    assert_eq!(plan[0].accident, Some((Accident::RollBack, 1)));
    assert_eq!(plan[16].faults[1], Fault::Pause(2));
}
