//! `make bench`: Quorate beside etcd, in one run on one machine.
//!
//! The two run at the same time but are loaded in turns, and each row is the median of several turns. Absolute
//! figures depend on the machine and on its other load; the ratios, and above all those of CPU, carry over.

mod config;
mod consul;
mod consul_agent;
mod dns;
mod etcd_fleet;
mod eureka;
mod fairness;
mod fleet;
mod floods;
mod frames;
mod gateway;
mod generator;
mod governance;
mod kv;
mod leases;
mod links;
mod load;
mod lock;
mod memory;
mod nacos;
mod outage;
mod pick;
mod ports;
mod programs;
mod recipes;
mod registry;
mod rollout;
mod rows;
mod same_protocol;
mod side;
mod state;
mod watches;
mod xds;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand, ValueEnum};
use quorate_tests::pki::Pki;

use crate::generator::Generator;
use crate::load::{Load, Measure};
use crate::programs::{Programs, Sdks};
use crate::rows::{Plan, heading, median, percentiles};
use crate::side::Side;

/// Benchmarks Quorate against etcd.
#[derive(Debug, Parser)]
#[command(subcommand_negates_reqs = true)]
struct Arguments {
    /// The quorate binary, built with --release.
    #[arg(long, required = true)]
    quorate: Option<PathBuf>,
    /// The etcd binary.
    #[arg(long, required = true)]
    etcd: Option<PathBuf>,
    /// The r-nacos binary (cargo install rnacos --locked); without it, the r-nacos comparison is skipped.
    #[arg(long, overrides_with = "rnacos")]
    rnacos: Option<PathBuf>,
    /// The directory with a Eureka server's classes and jars; without it, the comparison with Eureka is skipped.
    #[arg(long)]
    eureka: Option<PathBuf>,
    /// The Consul binary; without it, the comparisons with Consul are skipped.
    #[arg(long)]
    consul: Option<PathBuf>,
    #[command(flatten)]
    sdks: Sdks,
    /// The program built from tests/interop/recipes; without it, etcd's Go queue is skipped.
    #[arg(long)]
    go_recipes: Option<PathBuf>,
    /// Duration of each run, in seconds. Below 1, it also shrinks the part links in proportion.
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Runs per row; the median run is printed.
    #[arg(long, default_value_t = 3)]
    turns: usize,
    /// Numbers of concurrent callers, comma-separated.
    #[arg(long, value_delimiter = ',', default_values_t = [64, 256])]
    clients: Vec<usize>,
    /// Load generator for the parts alone, three and secure. Registration rows ignore it; SDK rows use it for etcd only.
    #[arg(long, value_enum, default_value_t = Generator::Tonic)]
    generator: Generator,
    /// Number of waiters for the contended lock.
    #[arg(long, default_value_t = 500)]
    in_line: usize,
    /// Run only these parts, comma-separated.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// In the parts alone, three, secure and flood, run only rows whose printed name contains this text. May be repeated.
    #[arg(long)]
    row: Vec<String>,
    #[command(subcommand)]
    probe: Option<Probe>,
}

/// What the bench starts itself as.
#[derive(Debug, Subcommand)]
enum Probe {
    /// Prints what a client holds in memory.
    #[command(hide = true)]
    MemoryProbe {
        /// The server.
        address: String,
    },
    /// Prints the rate of calls that one provider admits under a fleet limit.
    #[command(hide = true)]
    LimitProbe {
        /// The server.
        address: String,
        /// The calls that the provider receives in a second.
        demand: u32,
    },
}

/// A part of the bench.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// One server under load.
    Alone,
    /// Three servers under load, and leader failover.
    Three,
    /// One server and three with TLS and authentication: a user with a password and a key range.
    Secure,
    /// A million keys.
    Million,
    /// Registration throughput and propagation latency.
    Registry,
    /// A million instances, and the loss of a node with thousands of clients. Needs about 8 GiB and 11,000 open files.
    Fleet,
    /// Policy changes and traffic reports with 10,000 clients, and a fleet limit. Needs 11,000 open files.
    Governance,
    /// One instance change and 1,000 xDS streams. Needs 2,000 open files.
    Xds,
    /// A link between two regions: its latency, copying a million instances, and its idle cost. Needs about 4 GiB.
    Links,
    /// Picking an endpoint, in every language.
    Picks,
    /// Locks, in every language.
    Locks,
    /// Configuration reads, queue throughput, and the cost of the recipes with many waiters and items.
    Recipes,
    /// DNS queries, beside Consul. Needs --consul.
    Dns,
    /// Consul's health query, beside Consul.
    Consul,
    /// Nacos's API, beside r-nacos. Needs --rnacos and 5,000 open files.
    Nacos,
    /// Eureka's API, beside Eureka. Needs --eureka.
    Eureka,
    /// A quiet team, while another floods each API in turn. Needs 2,000 open files.
    Flood,
    /// Client memory use.
    Memory,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    quorate_tests::server::use_default_log_segments();
    match &arguments.probe {
        Some(Probe::MemoryProbe { address }) => return memory::probe(address).await,
        Some(Probe::LimitProbe { address, demand }) => {
            return governance::probe(address, *demand).await;
        }
        None => {}
    }
    let wanted = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    println!(
        "Quorate and etcd: generator {:?}, {} connections, 256-byte values, median of {} runs of {:.1} s. CPU is server \
         CPU-seconds per 10,000 operations, summed over members; bench is the load generator's CPU while it drives Quorate.",
        arguments.generator,
        side::CONNECTIONS,
        arguments.turns,
        arguments.seconds
    );
    if wanted(Part::Three) {
        three(&arguments).await?;
    }
    if wanted(Part::Secure) {
        secure(&arguments).await?;
    }
    if wanted(Part::Flood) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        fairness::beside_floods(binary, &arguments.plan()?).await?;
    }
    if wanted(Part::Million) {
        a_million_keys(&arguments).await?;
    }
    let (mut ours, mut theirs) = arguments.sides(1, None).await?;
    let programs = arguments.sdks.programs();
    if wanted(Part::Alone) {
        heading("One server, callers");
        let plan = arguments.plan()?;
        plan.measure(rows::alone(), &ours, &mut theirs).await?;
        // They have granted very different numbers of leases.
        ours.replace().await?;
        theirs.replace().await?;
    }
    if wanted(Part::Registry) {
        registrations(&arguments, &ours, &theirs).await?;
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        rollout::of_a_thousand(binary).await?;
    }
    if wanted(Part::Picks) {
        picks(&programs).await?;
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        pick::under_updates(binary).await?;
        pick::routed(binary).await?;
    }
    if wanted(Part::Locks) {
        locks(&programs, &ours, &theirs, arguments.in_line).await?;
    }
    if wanted(Part::Recipes) {
        config::reads(&ours, &programs).await?;
        recipes::throughput(&ours, &theirs, arguments.go_recipes.as_deref()).await?;
        recipes::growth(&ours).await?;
    }
    if wanted(Part::Memory) {
        memory_of_clients(&programs, &ours).await?;
    }
    drop((ours, theirs));
    if let Some(consul) = arguments.consul.as_ref().filter(|_| wanted(Part::Dns)) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        dns::queries(binary, consul, &arguments.plan()?).await?;
    }
    if let Some(theirs) = arguments.consul.as_deref().filter(|_| wanted(Part::Consul)) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        consul::health_queries(binary, theirs, &arguments.plan()?).await?;
    }
    if let Some(theirs) = arguments.rnacos.as_deref().filter(|_| wanted(Part::Nacos)) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        Box::pin(nacos::beside(binary, theirs, &arguments.plan()?)).await?;
    }
    if let Some(theirs) = arguments.eureka.as_deref().filter(|_| wanted(Part::Eureka)) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        Box::pin(eureka::beside(binary, theirs, &arguments.plan()?)).await?;
    }
    if wanted(Part::Governance) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        governance::of_a_fleet(binary).await?;
        governance::fleet_limit(binary).await?;
    }
    if wanted(Part::Xds) {
        xds::propagation(arguments.quorate.as_deref().context("--quorate")?).await?;
    }
    if wanted(Part::Links) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        Box::pin(links::between_regions(binary, arguments.seconds.min(1.0))).await?;
    }
    if wanted(Part::Fleet) {
        let binary = arguments.quorate.as_deref().context("--quorate")?;
        fleet::without_its_session_node(binary).await?;
        fleet::on_one_server(binary).await?;
        fleet::on_a_data_node(binary).await?;
        etcd_fleet::on_one_server(arguments.etcd.as_deref().context("--etcd")?).await?;
    }
    Ok(())
}

impl Arguments {
    /// Both sides, with so many members each. With certificates, they have TLS and authentication.
    async fn sides(&self, members: usize, pki: Option<Arc<Pki>>) -> Result<(Side, Side)> {
        let ours = self.quorate.as_deref().context("--quorate")?;
        let theirs = self.etcd.as_deref().context("--etcd")?;
        Ok((
            Side::ours(ours, members, pki.clone())
                .await?
                .loaded_by(self.generator),
            Side::etcd(theirs, members, pki)
                .await?
                .loaded_by(self.generator),
        ))
    }

    fn plan(&self) -> Result<Plan> {
        Ok(Plan {
            clients: self.clients.clone(),
            duration: Duration::try_from_secs_f64(self.seconds)?,
            turns: self.turns.max(1),
            only: self.row.clone(),
        })
    }
}

async fn three(arguments: &Arguments) -> Result<()> {
    let (mut ours, mut theirs) = arguments.sides(3, None).await?;
    heading("Three servers, callers");
    let plan = arguments.plan()?;
    plan.measure(rows::together(), &ours, &mut theirs).await?;
    // They have granted very different numbers of leases.
    ours.replace().await?;
    theirs.replace().await?;
    if plan.wants("register") {
        registrations(arguments, &ours, &theirs).await?;
    }
    if !plan.wants("leader is killed") {
        return Ok(());
    }
    println!(
        "\nTime from killing the leader to the next successful write, median and maximum of {}:",
        plan.turns
    );
    for (name, side) in [("Quorate", &mut ours), ("etcd", &mut theirs)] {
        let outages = outage::until_written(side, plan.turns).await?;
        let (median, longest) = (outages[outages.len() / 2], outages[outages.len() - 1]);
        println!("  {name:<10} {median:>8.2?} {longest:>8.2?}");
    }
    Ok(())
}

async fn secure(arguments: &Arguments) -> Result<()> {
    let (pki, plan) = (Arc::new(Pki::new()?), arguments.plan()?);
    for (members, what) in [(1, "One server"), (3, "Three servers")] {
        let (ours, mut theirs) = arguments.sides(members, Some(pki.clone())).await?;
        heading(&format!("{what}, TLS, auth, callers"));
        plan.measure(rows::secured(), &ours, &mut theirs).await?;
    }
    Ok(())
}

async fn a_million_keys(arguments: &Arguments) -> Result<()> {
    println!(
        "\nA million keys of 200 bytes, ten thousand leases: load time, resident memory, restart time:"
    );
    for is_watched in [false, true] {
        if is_watched {
            println!("The same with a stalled watcher on all keys:");
        }
        let (mut ours, mut theirs) = arguments.sides(1, None).await?;
        for (name, side) in [("Quorate", &mut ours), ("etcd", &mut theirs)] {
            let _unread = if is_watched {
                Some(watches::sleeper(side).await?)
            } else {
                None
            };
            let cost = state::of_a_million(side).await?;
            let mebibytes = cost.resident >> 20;
            println!(
                "  {name:<10} {:>8.1?} {mebibytes:>6} MiB {:>8.1?}",
                cost.load, cost.restart
            );
        }
    }
    Ok(())
}

/// Registering with the one, and with the other by lease and put.
async fn registrations(arguments: &Arguments, ours: &Side, theirs: &Side) -> Result<()> {
    let load = Load {
        callers: 64,
        duration: Duration::try_from_secs_f64(arguments.seconds)?,
    };
    let turns = arguments.turns.max(1);
    heading("Registrations");
    let mut batched = Vec::new();
    for _ in 0..turns {
        batched.push(registry::batched(ours).await?);
    }
    let (mut sdk, mut unary, mut leased) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..turns {
        leased.push(registry::etcd(theirs, load).await?);
        sdk.push(registry::sdk(ours, load).await?);
        unary.push(registry::unary(ours, load).await?);
    }
    let leased = median(leased);
    rows::print("register, 256 at once, 16", &median(batched), &leased);
    rows::print("register, SDK session, 64", &median(sdk), &leased);
    rows::print("register, unary call, 64", &median(unary), &leased);
    let (mut first, mut second) = (Vec::new(), Vec::new());
    for _ in 0..turns {
        second.push(registry::etcd_propagation(theirs, 300).await?);
        first.push(registry::propagation(ours, 300).await?);
    }
    rows::print(
        "register until seen elsewhere",
        &median(first),
        &median(second),
    );
    Ok(())
}

async fn picks(programs: &[Programs]) -> Result<()> {
    println!("\nA pick and its report, 1,000 endpoints, one thread:");
    for (name, nanoseconds) in pick::rust().await? {
        println!("  Rust, {name:<32} {nanoseconds:>8.0} ns");
    }
    for program in programs {
        let [nanoseconds] = program.numbers("pick", &[])?;
        let name = format!("{}, default", program.language);
        println!("  {name:<38} {nanoseconds:>8.0} ns");
    }
    Ok(())
}

async fn locks(programs: &[Programs], ours: &Side, theirs: &Side, in_line: usize) -> Result<()> {
    println!("\nUncontended lock: acquire and release, p50/p99/p99.9:");
    let row = |name: &str, [acquire, release]: [Measure; 2]| {
        let (acquire, release) = (percentiles(&acquire), percentiles(&release));
        println!("  {name:<38} {acquire} ms {release} ms");
    };
    row("Rust", lock::alone(ours).await?);
    row("Rust, etcd as the server", lock::alone(theirs).await?);
    for program in programs {
        row(program.language, lock::alone_in(program, ours)?);
    }
    println!("\nLock with {in_line} waiters: handover, p50/p99/p99.9, and server CPU per waiter:");
    for (name, side) in [("Rust", ours), ("Rust, etcd as the server", theirs)] {
        let handover = lock::in_line(side, in_line).await?;
        let cpu = handover.server_cpu.as_secs_f64() * 1e3 / in_line as f64;
        println!("  {name:<38} {} ms {cpu:>8.2} ms", percentiles(&handover));
    }
    Ok(())
}

async fn memory_of_clients(programs: &[Programs], ours: &Side) -> Result<()> {
    let provided = memory::provide(ours.address()).await?;
    println!(
        "\nMemory per client, and per subscribed service of {} instances:",
        memory::INSTANCES
    );
    let row = |name: &str, figures: [f64; 2]| {
        let [client, service] = figures.map(|bytes| bytes / 1024.0);
        println!("  {name:<38} {client:>8.1} KiB {service:>8.1} KiB");
    };
    row("Rust", memory::rust(ours.address())?);
    for program in programs.iter().filter(|one| one.measures_memory()) {
        let figures = program.numbers("memory", &[ours.address()])?;
        row(program.language, figures);
    }
    drop(provided);
    Ok(())
}
