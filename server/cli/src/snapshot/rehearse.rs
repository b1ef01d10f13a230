//! `quorate snapshot rehearse`: a whole restore, into a directory that is removed afterwards.

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;

use super::restore::{RestoreArguments, Source, restore};
use super::work::Cancellation;
use super::{encryption, tell};
use crate::Ending;
use crate::output::Output;

#[derive(Args, Debug)]
pub struct RehearseArguments {
    #[command(flatten)]
    source: Source,
    /// Directory in which to restore; it needs room for about twice the data [default: TMPDIR, or /tmp]
    #[arg(long, value_name = "DIR")]
    scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn rehearse(
    arguments: RehearseArguments,
    cancellation: &mut Cancellation,
) -> Ending<()> {
    let scratch = encryption::scratch(arguments.scratch_dir.as_deref())?;
    let (output, began) = (arguments.output, Instant::now());
    let arguments = RestoreArguments::single(arguments.source, scratch.path().join("data"));
    let (summary, reached) = restore(arguments, cancellation).await?;
    tell(output, &summary, reached, Some(began.elapsed()))
}
