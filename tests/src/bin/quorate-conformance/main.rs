//! Plays the scenarios of `tests/conformance` in every language, and prints the table.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Parser;
use quorate_tests::conformance::language::{Language, Places};
use quorate_tests::conformance::performer::Performer;
use quorate_tests::conformance::play::{Transcript, play};
use quorate_tests::conformance::repetitions::repetitions;
use quorate_tests::conformance::report::{Report, Verdict};
use quorate_tests::conformance::scenario::{Scenario, read_all};
use quorate_tests::conformance::world::World;
use quorate_tests::server::Server;
use tokio::sync::{RwLock, Semaphore};
use tokio::task::JoinSet;

/// The longest a scenario may take, whatever its steps say.
const SCENARIO: Duration = Duration::from_secs(180);

/// Runs language-neutral scenarios against real servers, through each language's SDK.
#[derive(Debug, Parser)]
#[command(after_help = "Examples:
  quorate-conformance --list
  quorate-conformance --scenario locks/ --languages rust,python
      Every scenario of locks.json in two languages
  quorate-conformance --scenario locks/hand-over --jobs 1 --verbose
      One scenario, with its transcript

Exit code 0: every scenario passed; 1: a scenario failed, or a requested language is not built.")]
struct Arguments {
    /// Languages to run, comma-separated; each must be built. Default: all that are built
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    languages: Vec<String>,
    /// Only scenarios whose name contains this; may be repeated
    #[arg(long, value_name = "TEXT")]
    scenario: Vec<String>,
    /// Leave out the scenario with this name, in one language or in all; may be repeated
    #[arg(long, value_name = "NAME[:LANGUAGE]")]
    skip: Vec<String>,
    /// List the scenarios and what each checks, without running them
    #[arg(long)]
    list: bool,
    /// In languages other than Rust, leave out the `core` scenarios that use no further part of the binding
    #[arg(long)]
    quick: bool,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    /// Number of scenarios to run concurrently
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=64))]
    jobs: u32,
    /// Run each scenario N times, to find flaky ones
    #[arg(long, value_name = "N", default_value_t = 1)]
    times: u32,
    /// Print the transcripts of passing scenarios too
    #[arg(long)]
    verbose: bool,
    /// Root of the repository
    #[arg(long, value_name = "DIR", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/.."))]
    root: PathBuf,
    /// Python interpreter with the binding [default: .venv/bin/python of the repository]
    #[arg(long, value_name = "FILE", env = "QUORATE_PYTHON")]
    python: Option<PathBuf>,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let failed = runtime.block_on(run(arguments))?;
    Ok(ExitCode::from(u8::from(failed)))
}

/// What all scenarios of a run share.
struct Run {
    /// All that are built: also those that only take part in scenarios of another.
    languages: BTreeMap<String, Language>,
    server: Arc<Server>,
    places: Semaphore,
    /// Written by who must be alone.
    machine: RwLock<()>,
}

/// Whether anything failed.
async fn run(arguments: Arguments) -> Result<bool> {
    let root = arguments.root.canonicalize()?;
    let mut scenarios = read_all(&root.join("tests/conformance"))?;
    let wanted = &arguments.scenario;
    scenarios.retain(|one| wanted.is_empty() || wanted.iter().any(|w| one.name.contains(w)));
    if scenarios.is_empty() {
        bail!("no scenario name contains {}", wanted.join(" or "));
    }
    if arguments.list {
        for scenario in &scenarios {
            println!("{}\n    {}", scenario.name, scenario.says);
        }
        return Ok(false);
    }
    let all = places(&arguments, &root)?.languages()?;
    let languages = asked(&all, &arguments.languages)?;
    let names = languages.iter().map(|language| language.name.clone());
    let stories = scenarios.iter().map(|scenario| scenario.name.clone());
    let mut report = Report::new(names.collect(), stories.collect());
    let lacks = greet(&languages, &mut report).await?;
    if report.absent.len() == languages.len() {
        bail!("no language is built: {:?}", report.absent);
    }

    let began = Instant::now();
    let run = Arc::new(Run {
        languages: all
            .into_iter()
            .filter(|language| language.not_built.is_none())
            .map(|language| (language.name.clone(), language))
            .collect(),
        server: Arc::new(tokio::task::block_in_place(|| {
            Server::start_with(&["--traffic-interval", "200ms"])
        })?),
        places: Semaphore::new(arguments.jobs as usize),
        machine: RwLock::new(()),
    });
    let mut left_out = BTreeMap::new();
    for language in languages
        .iter()
        .filter(|one| arguments.quick && one.name != "rust")
    {
        let Some(lacks) = lacks.get(&language.name) else {
            continue;
        };
        let can_run = |one: &&Scenario| why_not(one, language, lacks, &run.languages).is_none();
        let runnable: Vec<&Scenario> = scenarios.iter().filter(can_run).collect();
        left_out.insert(&language.name, repetitions(&runnable));
    }
    let mut games = JoinSet::new();
    // Those that wait for nobody first: the others would hold them up in the end.
    let (alone, together): (Vec<_>, Vec<_>) = scenarios.into_iter().partition(|one| one.alone);
    for scenario in together.into_iter().chain(alone).map(Arc::new) {
        for language in &languages {
            if report.absent.contains_key(&language.name) {
                continue;
            }
            let name = language.name.clone();
            let lacking = why_not(&scenario, language, &lacks[&name], &run.languages);
            let is_skipped = arguments.skip.contains(&scenario.name)
                || arguments
                    .skip
                    .contains(&format!("{}:{name}", scenario.name));
            if let Some(why) = lacking.or_else(|| is_skipped.then(|| "--skip".to_owned())) {
                report.set(&scenario.name, &name, Verdict::Lacking(why));
                continue;
            }
            if left_out
                .get(&name)
                .is_some_and(|names| names.contains(&scenario.name))
            {
                report.set(&scenario.name, &name, Verdict::Repetition);
                continue;
            }
            for round in 0..arguments.times {
                let game = game(run.clone(), scenario.clone(), name.clone(), round);
                games.spawn(game);
                report.set(&scenario.name, &name, Verdict::NotPlayed);
            }
        }
    }
    let mut failed = false;
    while let Some(game) = games.join_next().await {
        let Ok((scenario, language, verdict, said)) = game else {
            // It panicked, or was aborted after another one failed.
            failed = true;
            continue;
        };
        let bad = matches!(verdict, Verdict::Failed(_));
        if bad {
            println!("FAILED {} in {language}; details below", scenario.name);
        } else if arguments.verbose {
            println!("ok {} in {language}\n{said}", scenario.name);
        }
        report.set(&scenario.name, &language, verdict);
        failed |= bad;
        if bad && !arguments.keep_going {
            games.abort_all();
        }
    }
    println!("\n{}", report.text());
    println!("slowest scenarios:\n{}", report.slowest(5));
    println!(
        "{} ok, {} failed, {} not applicable, {} left out as repetitions, in {:.0} s",
        report.count(|verdict| matches!(verdict, Verdict::Ok(_))),
        report.failed(),
        report.count(|verdict| matches!(verdict, Verdict::Lacking(_))),
        report.count(|verdict| *verdict == Verdict::Repetition),
        began.elapsed().as_secs_f64()
    );
    Ok(failed)
}

fn places(arguments: &Arguments, root: &Path) -> Result<Places> {
    let target = std::env::current_exe()?;
    let target = target.parent().context("a folder of this program")?;
    let python = arguments.python.clone();
    Ok(Places {
        root: root.to_owned(),
        target: target.to_owned(),
        python: python.unwrap_or_else(|| root.join(".venv/bin/python")),
    })
}

/// Those asked for, which must be there, or all.
fn asked(all: &[Language], asked: &[String]) -> Result<Vec<Language>> {
    for name in asked {
        let known = all.iter().find(|language| language.name == *name);
        let language = known.with_context(|| {
            format!("no conformance driver for language {name:?} in tests/conformance/performers")
        })?;
        if let Some((file, build)) = &language.not_built {
            bail!(
                "{name} is not built, {} is missing: run `{build}`",
                file.display()
            );
        }
    }
    let wanted = |language: &&Language| asked.is_empty() || asked.contains(&language.name);
    Ok(all.iter().filter(wanted).cloned().collect())
}

/// Starts each performer once, to hear what it lacks.
async fn greet(
    languages: &[Language],
    report: &mut Report,
) -> Result<BTreeMap<String, Vec<String>>> {
    let directory = tempfile::tempdir()?;
    let mut lacks = BTreeMap::new();
    for language in languages {
        if let Some((file, build)) = &language.not_built {
            let why = format!("not built, {} is missing: run `{build}`", file.display());
            report.absent.insert(language.name.clone(), why);
            continue;
        }
        let stderr = directory.path().join("stderr");
        let mut performer = Performer::start(language, &[], &stderr).await?;
        lacks.insert(
            language.name.clone(),
            performer.lacks().iter().cloned().collect(),
        );
        let status = performer.exit(Duration::from_secs(20)).await?;
        if !status.success() {
            bail!(
                "the {} driver exited with {status}: {}",
                language.name,
                performer.stderr()
            );
        }
    }
    Ok(lacks)
}

/// Why a language cannot play a scenario.
fn why_not(
    scenario: &Scenario,
    language: &Language,
    lacks: &[String],
    all: &BTreeMap<String, Language>,
) -> Option<String> {
    if let Some(why) = scenario.except.get(&language.name) {
        return Some(why.clone());
    }
    let needs = scenario.needs();
    if let Some(lack) = lacks.iter().find(|lack| needs.contains(*lack)) {
        let reason = language.reasons.get(lack);
        let reason = reason.map(|reason| format!(": {reason}"));
        return Some(format!("no {lack}{}", reason.unwrap_or_default()));
    }
    let others = scenario.programs.values();
    let others = others.filter_map(|program| program.language.as_ref());
    let mut others = others.filter(|other| !all.contains_key(*other));
    others
        .next()
        .map(|other| format!("needs the {other} driver"))
}

type Game = (Arc<Scenario>, String, Verdict, String);

async fn game(run: Arc<Run>, scenario: Arc<Scenario>, language: String, round: u32) -> Game {
    let _place = run.places.acquire().await.expect("never closed");
    let (shared, alone);
    if scenario.alone {
        alone = run.machine.write().await;
        let _ = &alone;
    } else {
        shared = run.machine.read().await;
        let _ = &shared;
    }
    let mut transcript = Transcript::begin();
    let name = scenario.name.replace('/', "-");
    let name = format!("{name}-{language}-{round}");
    let mut logs = String::new();
    let played = async {
        let built = World::build(&scenario, &name, &run.languages, &language, &run.server);
        let mut world = built
            .await
            .context("cannot start the scenario's servers and drivers")?;
        let outcome = play(&scenario, &mut world, &mut transcript).await;
        if outcome.is_err() {
            logs = world.logs();
        }
        outcome
    };
    let outcome = match tokio::time::timeout(SCENARIO, played).await {
        Ok(outcome) => outcome,
        Err(_) => Err(anyhow::anyhow!("the scenario timed out after {SCENARIO:?}")),
    };
    let said = transcript.text();
    let verdict = match outcome {
        Ok(()) => Verdict::Ok(transcript.elapsed()),
        Err(error) => Verdict::Failed(format!(
            "{}\n{said}\n{error:#}\n{logs}-- to run it again:\n\
             target/debug/quorate-conformance --verbose --languages {language} --scenario {}",
            scenario.says, scenario.name
        )),
    };
    (scenario, language, verdict, said)
}
