//! Rust's performer: does through the crate `quorate` what the conformance runner says; see
//! `tests/conformance/PERFORMER.md`.

use std::collections::HashMap;
use std::io::Write;
use std::sync::Mutex;

use futures::FutureExt;
use futures::future::{AbortHandle, Abortable};
use quorate_tests::conformance::line::{Answer, Fields};
use tokio::io::{AsyncBufReadExt, BufReader};

mod arguments;
mod barriers;
mod clients;
mod config;
mod discovery;
mod holdings;
mod jobs;
mod keys;
mod names;
mod once;
mod partitions;
mod picks;
mod policies;
mod queues;
mod values;
mod watches;

use arguments::Arguments;
use names::Names;

/// What a command comes to.
type Done = Result<Fields, Answer>;

static NAMES: Names = Names::new();
/// Commands under way, to be cancelled.
static UNDER_WAY: Mutex<Option<HashMap<u64, AbortHandle>>> = Mutex::new(None);

#[tokio::main]
async fn main() -> std::io::Result<()> {
    say("hello language=rust lacks=");
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let mut parts = line.splitn(3, ' ');
        let id = parts.next().and_then(|id| id.parse::<u64>().ok());
        let (Some(id), Some(op)) = (id, parts.next()) else {
            eprintln!("neither ID nor command: {line:?}");
            continue;
        };
        let op = op.to_owned();
        let fields = match Fields::read(parts.next().unwrap_or_default()) {
            Ok(fields) => fields,
            Err(error) => {
                let answer = Answer::refused("performer:malformed", format!("{error:#}"));
                say(&answer.line(id));
                continue;
            }
        };
        let (handle, registration) = AbortHandle::new_pair();
        under_way(|commands| commands.insert(id, handle));
        let command = Abortable::new(perform(op, fields), registration);
        tokio::spawn(async move {
            let answer = match command.await {
                Ok(Ok(fields)) => Answer::Ok(fields),
                Ok(Err(error)) => error,
                Err(_) => Answer::refused("cancelled", "the future was dropped"),
            };
            under_way(|commands| commands.remove(&id));
            say(&answer.line(id));
        });
    }
    // Leaves `main` as it is: what is open is left to the exit path.
    std::process::exit(0)
}

async fn perform(op: String, fields: Fields) -> Done {
    let mut arguments = Arguments::new(fields);
    if !arguments.flag("cancelled")? {
        return dispatch(&op, &mut arguments).await;
    }
    let polled_once = dispatch(&op, &mut arguments).now_or_never();
    polled_once.unwrap_or_else(|| Err(Answer::refused("cancelled", "the future was dropped")))
}

async fn dispatch(op: &str, arguments: &mut Arguments) -> Done {
    match op {
        "open" => clients::open(arguments),
        "connected" => clients::connected(arguments).await,
        "close" => clients::close(arguments).await,
        "metrics" => clients::metrics(arguments),
        "server_status" => clients::server_status(arguments).await,
        "register" => discovery::register(arguments).await,
        "registration" => discovery::registration(arguments),
        "update" => discovery::update(arguments).await,
        "deregister" => discovery::deregister(arguments).await,
        "discover" => discovery::discover(arguments).await,
        "view" => discovery::view(arguments),
        "list_services" => discovery::list_services(arguments).await,
        "pick" => picks::pick(arguments),
        "report" => picks::report(arguments),
        "may_retry" => picks::may_retry(arguments),
        "pick_many" => picks::pick_many(arguments),
        "policy" => policies::policy(arguments),
        "admit" => policies::admit(arguments).await,
        "admit_many" => policies::admit_many(arguments).await,
        "release" => policies::release(arguments),
        "watch_service" => watches::watch_service(arguments),
        "watch" => watches::watch(arguments).await,
        "observe" => watches::observe(arguments),
        "next" => watches::next(arguments).await,
        "close_watch" => watches::close_watch(arguments),
        "lock" => holdings::lock(arguments).await,
        "try_lock" => holdings::try_lock(arguments).await,
        "unlock" => holdings::unlock(arguments).await,
        "campaign" => holdings::campaign(arguments).await,
        "proclaim" => holdings::proclaim(arguments).await,
        "resign" => holdings::resign(arguments).await,
        "leader" => holdings::leader(arguments).await,
        "lease" => holdings::lease(arguments).await,
        "lease_time_to_live" => holdings::lease_time_to_live(arguments).await,
        "revoke" => holdings::revoke(arguments).await,
        "held" => holdings::held(arguments),
        "wait_lost" => holdings::wait_lost(arguments).await,
        "put" => keys::put(arguments).await,
        "get" => keys::get(arguments).await,
        "range" => keys::range(arguments).await,
        "delete" => keys::delete(arguments).await,
        "txn" => keys::txn(arguments).await,
        "compact" => keys::compact(arguments).await,
        "queue" => queues::queue(arguments),
        "enqueue" => queues::enqueue(arguments).await,
        "claim" => queues::claim(arguments).await,
        "ack" => queues::ack(arguments).await,
        "release_claim" => queues::release_claim(arguments).await,
        "run_queue" => queues::run_queue(arguments).await,
        "release_queue" => queues::release_queue(arguments).await,
        "queue_status" => queues::queue_status(arguments).await,
        "dead_letters" => queues::dead_letters(arguments).await,
        "requeue_dead_letters" => queues::requeue_dead_letters(arguments).await,
        "enqueue_all" => queues::enqueue_all(arguments).await,
        "reject_claim" => queues::reject_claim(arguments).await,
        "postpone_claim" => queues::postpone_claim(arguments).await,
        "list_queues" => queues::list_queues(arguments).await,
        "queue_items" => queues::queue_items(arguments).await,
        "pause_queue" => queues::pause_queue(arguments).await,
        "resume_queue" => queues::resume_queue(arguments).await,
        "retry_item" => queues::change_item(arguments, false).await,
        "remove_item" => queues::change_item(arguments, true).await,
        "purge_queue" => queues::purge_queue(arguments).await,
        "reset_queue" => queues::reset_queue(arguments).await,
        "hold_barrier" => barriers::hold_barrier(arguments).await,
        "set_barrier" => barriers::set_barrier(arguments).await,
        "remove_barrier" => barriers::remove_barrier(arguments).await,
        "wait_barrier" => barriers::wait_barrier(arguments).await,
        "enter" => barriers::enter(arguments).await,
        "leave" => barriers::leave(arguments).await,
        "once" => once::once(arguments).await,
        "done" => once::done(arguments).await,
        "run_once" => once::run_once(arguments).await,
        "run_schedule" => once::run_schedule(arguments).await,
        "run_partitions" => partitions::run_partitions(arguments).await,
        "stop_partitions" => partitions::stop_partitions(arguments),
        "add_partitions" => partitions::add_partitions(arguments).await,
        "remove_partitions" => partitions::remove_partitions(arguments).await,
        "partition_of" => partitions::partition_of(arguments),
        "run_jobs" => jobs::run_jobs(arguments).await,
        "jobs" => jobs::jobs(arguments),
        "config" => config::config(arguments).await,
        "config_get" => config::config_get(arguments),
        "config_snapshot" => config::config_snapshot(arguments),
        "config_status" => config::config_status(arguments),
        "watch_config" => config::watch_config(arguments),
        "close_config" => config::close_config(arguments),
        "drop" => names::let_go(arguments),
        "cancel" => cancel(arguments),
        other => Err(Answer::refused("performer:unknown_op", other)),
    }
}

fn cancel(arguments: &mut Arguments) -> Done {
    let id = arguments.needed("id", Arguments::number)?;
    arguments.end()?;
    under_way(|commands| {
        if let Some(command) = commands.get(&id) {
            command.abort();
        }
    });
    Ok(Fields::new())
}

fn under_way<T>(with: impl FnOnce(&mut HashMap<u64, AbortHandle>) -> T) -> T {
    let mut commands = UNDER_WAY.lock().expect("nobody panics with it");
    with(commands.get_or_insert_default())
}

/// Writes a line, whole.
fn say(line: &str) {
    let mut stdout = std::io::stdout().lock();
    // Who no longer reads has gone, and stdin will say so.
    drop(writeln!(stdout, "{line}").and_then(|()| stdout.flush()));
}
