//! `quorate override`: an operator's word over what instances report.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::{ListServicesRequest, Override, OverrideTarget};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_catalog::catalog::{effect_text, target_text};
use quorate_types::input;

use super::admin::{decide, print_signed};
use super::registry_calls::call;
use super::{Connection, Ending, Signed};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate override out --host 10.0.0.5 --why 'bad disk'
      Hide every instance on this host from consumers, even if it registers again
  quorate override weight 10 --service web --zone fra-2
      Set the weight of the web instances in one zone to 10
  quorate override budget 0
      Evict no instances for missed heartbeats, for example during network maintenance
  quorate override clear --host 10.0.0.5

An override applies to the instances that match all of its flags, until it is cleared. Without --service it \
covers every namespace, unless --namespace is set to something other than default.

With or without a subcommand, the active overrides are printed. 'quorate audit' shows who changed them.";

#[derive(Debug, Subcommand)]
pub enum OverrideCommand {
    /// Take matching instances out of service
    Out(Target),
    /// Override the weight of matching instances
    Weight {
        /// Relative load-balancing weight, from 0 to 65535
        #[arg(value_parser = input::count::<u16>)]
        weight: u16,
        #[command(flatten)]
        target: Target,
    },
    /// Override the percentage of a service's instances that can be evicted for missed heartbeats at once
    Budget {
        /// Percentage from 0 (evict none) to 100 (no limit)
        #[arg(value_parser = input::percent)]
        percent: u8,
        /// Apply only to this service [default: all services]
        #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
        service: Option<String>,
    },
    /// Clear the overrides that were set with exactly these flags
    Clear(Target),
}

// None may be empty: a variable that is not set must not mean all.
#[derive(Args, Debug, Default)]
pub struct Target {
    /// Match instances of this service [default: all services]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    service: Option<String>,
    /// Match instances with this ID or address
    #[arg(long, value_name = "INSTANCE", value_parser = NonEmptyStringValueParser::new())]
    instance: Option<String>,
    /// Match this region's instances whose address has this host, or with HOST@region:NAME another region's
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    host: Option<String>,
    /// Match this region's instances in this zone, or with ZONE@region:NAME another region's
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    zone: Option<String>,
}

pub(super) async fn run(arguments: Signed<OverrideCommand>) -> Ending<()> {
    let connection = &arguments.connection;
    let read = |target: Target| OverrideTarget {
        namespace: match (&target.service, &*connection.namespace) {
            (None, quorate_types::DEFAULT_NAMESPACE) => String::new(),
            (_, namespace) => namespace.to_owned(),
        },
        service: target.service.unwrap_or_default(),
        id: target.instance.unwrap_or_default(),
        host: target.host.unwrap_or_default(),
        zone: target.zone.unwrap_or_default(),
    };
    let set = |target, effect| {
        What::SetOverride(Override {
            target: Some(read(target)),
            effect: Some(effect),
            signature: None,
        })
    };
    let what = arguments.action.map(|command| match command {
        OverrideCommand::Out(target) => set(target, Effect::OutOfService(true)),
        OverrideCommand::Weight { weight, target } => set(target, Effect::Weight(weight.into())),
        OverrideCommand::Budget { percent, service } => set(
            Target {
                service,
                ..Target::default()
            },
            Effect::EvictionPercent(percent.into()),
        ),
        OverrideCommand::Clear(target) => What::ClearOverrides(read(target)),
    });
    let new_target = match &what {
        Some(What::SetOverride(new)) => new.target.clone(),
        _ => None,
    };
    let all = decide(connection, what, arguments.signing).await?.overrides;
    // An override may precede its instances, but more often a name is mistyped.
    if let Some(target) = new_target.filter(|target| *target != OverrideTarget::default())
        && matches_nothing(connection, &target).await == Ok(true)
    {
        warn(format!(
            "no instance matches {}; the override is set, and applies once one registers",
            target_text(&target)
        ));
    }
    let rows = all.into_iter().map(|one| {
        let target = target_text(&one.target.unwrap_or_default());
        (
            vec![target.into(), effect_text(one.effect).into()],
            one.signature,
        )
    });
    print_signed(connection, &["target", "effect"], rows)
}

/// Whether no registered instance matches.
async fn matches_nothing(
    connection: &Connection,
    target: &OverrideTarget,
) -> Result<bool, Failure> {
    let namespace = Some(&*target.namespace).filter(|name| !name.is_empty());
    let mut after = None;
    loop {
        let request = ListServicesRequest {
            namespace: namespace.unwrap_or("*").to_owned(),
            limit: u32::MAX,
            after,
            matching: Some(target.clone()),
        };
        let mut page = call(connection, Admin::list_services, request).await?;
        if page.services.iter().any(|one| one.matching != Some(0)) {
            return Ok(false);
        }
        after = page.services.pop().and_then(|last| last.service);
        if !page.more || after.is_none() {
            return Ok(true);
        }
    }
}
