//! Barriers and double barriers.

use quorate::barrier::Barrier;
use quorate::lock::DEFAULT_TTL;
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::holdings::{bind, given_up};
use crate::names::{Holding, unknown};
use crate::values::one;
use crate::{Done, NAMES};

/// The barrier of a command whose other keys have all been read.
fn barrier(arguments: &mut Arguments) -> Result<Barrier, Answer> {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("name", Arguments::text)?;
    arguments.end()?;
    Ok(client.barrier(name))
}

pub(crate) async fn hold_barrier(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("as", Arguments::text)?;
    let ttl = arguments.millis("ttl_ms")?.unwrap_or(DEFAULT_TTL);
    let guard = barrier(arguments)?.hold(ttl).await?;
    bind(name, Holding::Lock(guard))
}

pub(crate) async fn set_barrier(arguments: &mut Arguments) -> Done {
    barrier(arguments)?.set().await?;
    Ok(Fields::new())
}

pub(crate) async fn remove_barrier(arguments: &mut Arguments) -> Done {
    Ok(one("removed", barrier(arguments)?.remove().await?))
}

pub(crate) async fn wait_barrier(arguments: &mut Arguments) -> Done {
    let timeout = arguments.millis("timeout_ms")?;
    barrier(arguments)?.wait(timeout).await?;
    Ok(Fields::new())
}

pub(crate) async fn enter(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    let count = arguments.needed("count", Arguments::number)?;
    let mut barrier = client.double_barrier(arguments.needed("name", Arguments::text)?, count);
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        barrier = barrier.ttl(ttl);
    }
    if let Some(timeout) = arguments.millis("timeout_ms")? {
        barrier = barrier.timeout(timeout);
    }
    arguments.end()?;
    bind(name, Holding::Participant(barrier.enter().await?))
}

pub(crate) async fn leave(arguments: &mut Arguments) -> Done {
    let timeout = arguments.millis("timeout_ms")?;
    let Holding::Participant(participant) = given_up(arguments)? else {
        return Err(unknown("no participant"));
    };
    participant.leave(timeout).await?;
    Ok(Fields::new())
}
