//! The `run` of each recipe, with a job that follows a script.

use std::collections::BTreeMap;
use std::future::pending;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};

use anyhow::bail;
use futures::FutureExt;
use quorate::election::Leadership;
use quorate::lock::{HoldLimits, LockGuard};
use quorate::partitions::Partition;
use quorate::queue::Claim;
use quorate::schedule::ScheduledRun;
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::values::one;
use crate::{Done, NAMES};

static RUNS: Mutex<BTreeMap<String, Run>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Run {
    calls: usize,
    key: Vec<u8>,
    stop: Option<Box<dyn Fn() + Send>>,
}

fn with_run<T>(name: &str, with: impl FnOnce(&mut Run) -> T) -> T {
    let mut runs = RUNS.lock().expect("nobody panics with it");
    with(runs.entry(name.to_owned()).or_default())
}

struct Script {
    run: String,
    acts: Vec<String>,
}

impl Script {
    fn stops<T: Clone + Send + 'static>(&self, recipe: &T, stop: fn(&T)) {
        let recipe = recipe.clone();
        with_run(&self.run, |run| {
            run.stop = Some(Box::new(move || stop(&recipe)));
        });
    }

    async fn act(&self, key: &[u8], lost: impl Future<Output = ()>) -> anyhow::Result<usize> {
        let call = with_run(&self.run, |run| {
            (run.calls, run.key) = (run.calls + 1, key.to_vec());
            run.calls
        });
        let act = self.acts[call.min(self.acts.len()) - 1].as_str();
        if act.starts_with("late") {
            lost.await;
        }
        match act {
            "fail" | "late_fail" => bail!("the job failed"),
            "panic" => panic!("12345"),
            "hang" => pending().await,
            _ => Ok(call),
        }
    }

    async fn work(&self, guard: &LockGuard) -> anyhow::Result<()> {
        self.act(guard.key(), guard.lost()).await.map(drop)
    }
}

pub(crate) async fn run_jobs(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let recipe = arguments.needed("recipe", Arguments::text)?;
    let name = arguments.needed("name", Arguments::text)?;
    let script = Arc::new(Script {
        run: arguments.needed("as", Arguments::text)?,
        acts: arguments.needed("script", Arguments::texts)?,
    });
    let lanes = arguments.number("lanes")?.unwrap_or(1);
    let ttl = arguments.millis("ttl_ms")?;
    let max_hold = arguments.millis("max_hold_ms")?;
    arguments.end()?;
    macro_rules! limited {
        ($recipe:expr) => {{
            let limits = max_hold.into_iter();
            let recipe = $recipe.limits(limits.fold(HoldLimits::new(), HoldLimits::max_hold));
            ttl.into_iter().fold(recipe, |recipe, ttl| recipe.ttl(ttl))
        }};
    }
    match recipe.as_str() {
        "queue" => {
            let queue = limited!(client.queue(name).concurrency(lanes));
            script.stops(&queue, |queue| queue.stop());
            let job = async move |claim: &Claim| script.work(claim).await;
            queue.run(job).await?;
        }
        "schedule" => {
            let schedule = limited!(client.schedule(name, "1s"));
            script.stops(&schedule, |schedule| schedule.stop());
            let job = async move |run: &ScheduledRun| script.work(run).await;
            schedule.run(job).await?;
        }
        "partitions" => {
            let group = limited!(client.partitions(name).count(lanes));
            script.stops(&group, |group| group.stop());
            let job = async move |partition: &Partition| script.work(partition).await;
            group.run(job).await?;
        }
        "election" => {
            let election = limited!(client.election(name));
            script.stops(&election, |election| election.cancel());
            let job = async move |led: &Leadership| script.act(led.key(), led.lost()).await;
            // A leader's panic reaches the caller of `run`, as its error does.
            return match AssertUnwindSafe(election.run("", job)).catch_unwind().await {
                Ok(Ok(call)) => Ok(one("result", call)),
                Ok(Err(error)) if error.is::<quorate::Error>() => {
                    Err(error.downcast::<quorate::Error>().expect("checked").into())
                }
                _ => Ok(one("failed", true)),
            };
        }
        _ => return Err(Answer::refused("performer:malformed", recipe)),
    }
    Ok(Fields::new())
}

pub(crate) fn jobs(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("run", Arguments::text)?;
    let stops = arguments.flag("stop")?;
    arguments.end()?;
    with_run(&name, |run| {
        if let Some(stop) = run.stop.take_if(|_| stops) {
            stop();
        }
        let mut fields = one("calls", run.calls);
        fields.set("key", &run.key);
        Ok(fields)
    })
}
