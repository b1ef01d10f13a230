//! Run once, and schedules.

use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;

use quorate::lock::LockGuard;
use quorate::schedule::ScheduledRun;
use quorate_tests::conformance::line::Fields;

use crate::arguments::Arguments;
use crate::holdings::{bind, given_up};
use crate::names::{Holding, unknown};
use crate::values::one;
use crate::{Done, NAMES};

pub(crate) async fn once(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    let scheduled = UNIX_EPOCH + arguments.needed("scheduled_ms", Arguments::millis)?;
    let mut once = client.once(arguments.needed("name", Arguments::text)?, scheduled);
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        once = once.ttl(ttl);
    }
    if let Some(timeout) = arguments.millis("timeout_ms")? {
        once = once.timeout(timeout);
    }
    arguments.end()?;
    match once.acquire().await? {
        Some(run) => bind(name, Holding::Run(run)),
        None => Ok(one("none", true)),
    }
}

pub(crate) async fn done(arguments: &mut Arguments) -> Done {
    let Holding::Run(run) = given_up(arguments)? else {
        return Err(unknown("no run"));
    };
    run.done().await?;
    Ok(Fields::new())
}

pub(crate) async fn run_once(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("name", Arguments::text)?;
    let scheduled = UNIX_EPOCH + arguments.needed("scheduled_ms", Arguments::millis)?;
    let key = arguments.needed("key", Arguments::bytes)?;
    let fails = arguments.flag("fail")?;
    arguments.end()?;
    // `None` is the job's own failure.
    let job = async move |run: &LockGuard| -> Result<(), Option<quorate::Error>> {
        run.put(key, "ran").await?;
        if fails { Err(None) } else { Ok(()) }
    };
    match client.run_once(name, scheduled, job).await {
        Ok(ran) => Ok(one("value", ran)),
        Err(None) => Ok(one("failed", true)),
        Err(Some(error)) => Err(error.into()),
    }
}

pub(crate) async fn run_schedule(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("name", Arguments::text)?;
    let mut schedule = client.schedule(name, arguments.needed("when", Arguments::text)?);
    if let Some(zone) = arguments.text("zone")? {
        schedule = schedule.zone(zone);
    }
    if let Some(grace) = arguments.millis("grace_ms")? {
        schedule = schedule.grace(grace);
    }
    if arguments.flag("overlap")? {
        schedule = schedule.overlap();
    }
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        schedule = schedule.ttl(ttl);
    }
    arguments.end()?;
    let fields = Arc::new(Mutex::new(Fields::new()));
    let (noted, stopping) = (fields.clone(), schedule.clone());
    let job = async move |run: &ScheduledRun| {
        let time = run.scheduled().duration_since(UNIX_EPOCH);
        let time = time.unwrap_or_default().as_millis();
        let mut fields = noted.lock().expect("nobody panics with it");
        if fields.is_empty() {
            fields.show("failed_ms", time);
            return Err("the job failed".to_owned());
        }
        fields.show("done_ms", time);
        stopping.stop();
        Ok(())
    };
    schedule.run(job).await?;
    let fields = fields.lock().expect("nobody panics with it");
    Ok(fields.clone())
}
