//! The cluster's region, and its links to other regions.

use std::time::Duration;

use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::links::{EXPORTS, state, token};
use quorate_types::{Error, ErrorCode, ServiceKey, origin};

use crate::catalog::{all, audited, deleting, document, putting, read};
use crate::{Catalog, invalid};

pub const REGION: &str = "region";
/// Followed by the other region's name, as the directory of the exports is.
pub const IMPORTS: &str = "link-import/";

/// Maximum number of imports, and separately of exports.
const MAX_LINKS: usize = 32;
const MAX_SCOPES: usize = 1_000;
const MAX_IMPORT_BYTES: usize = 128 << 10;
const DEFAULT_KEEP: Duration = Duration::from_secs(600);
const MIN_KEEP: Duration = Duration::from_secs(5);
const MAX_KEEP: Duration = Duration::from_secs(7 * 24 * 3600);
const MAX_DRAIN: Duration = Duration::from_secs(24 * 3600);

pub fn region(catalog: &Catalog) -> Option<v1::RegionSettings> {
    read(catalog, REGION)
}

pub fn imports(catalog: &Catalog) -> Vec<v1::LinkImport> {
    all(catalog, IMPORTS)
}

/// The names of the regions that are imported. An edge node knows these too.
pub fn imported_regions(catalog: &Catalog) -> Vec<String> {
    let names = catalog.under(IMPORTS);
    Vec::from_iter(names.map(|(name, _)| name[IMPORTS.len()..].to_owned()))
}

pub fn exports(catalog: &Catalog) -> Vec<v1::LinkExport> {
    all(catalog, EXPORTS)
}

pub fn export(catalog: &Catalog, region: &str) -> Option<v1::LinkExport> {
    read(catalog, &format!("{EXPORTS}{region}"))
}

/// The region's settings, without which there are no links.
///
/// # Errors
/// `FailedPrecondition`.
pub fn require_region(catalog: &Catalog) -> Result<v1::RegionSettings, Error> {
    region(catalog).ok_or_else(|| {
        let why = "this cluster has no region yet; name it with 'quorate link region NAME'";
        Error::new(ErrorCode::FailedPrecondition, why)
    })
}

fn put(catalog: &Catalog, name: String, content: &impl prost::Message) -> Amendment {
    putting(catalog, [document(name, content)])
}

/// The name of a link's document, if there is room for it.
fn link_name(catalog: &Catalog, directory: &str, other: &str) -> Result<String, Error> {
    if require_region(catalog)?.name == other {
        return Err(invalid(format!(
            "this cluster is the region {other}; a link needs the name of another one"
        )));
    }
    let name = format!("{directory}{other}");
    if catalog.get(&name).is_none() && catalog.usage(directory).0 >= MAX_LINKS {
        let why = format!(
            "link limit reached ({MAX_LINKS} in each direction); remove one with 'quorate link remove'"
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(name)
}

/// # Errors
/// `FailedPrecondition` for a new name while there are links, whose tokens have the old one.
pub fn set_region(catalog: &Catalog, name: &str, by: &v1::Signature) -> Result<Amendment, Error> {
    let before = region(catalog).unwrap_or_default();
    if before.name != name && catalog.usage(IMPORTS).0 + catalog.usage(EXPORTS).0 > 0 {
        let why = format!(
            "the links of this cluster are for the region {}; remove them with 'quorate link remove' before renaming it",
            before.name
        );
        return Err(Error::new(ErrorCode::FailedPrecondition, why));
    }
    let settings = v1::RegionSettings {
        name: name.to_owned(),
        signature: Some(by.clone()),
        ..before
    };
    let amendment = put(catalog, REGION.to_owned(), &settings);
    audited(catalog, amendment, format!("name the region {name}"), by)
}

/// `drained` is the percentage that the drain has reached.
///
/// # Errors
/// `FailedPrecondition` without any link.
pub fn drain(
    catalog: &Catalog,
    change: &v1::DrainRegion,
    drained: u32,
    by: &v1::Signature,
) -> Result<Amendment, Error> {
    let before = require_region(catalog)?;
    if change.percent > 100 || change.over_ms > MAX_DRAIN.as_millis() as u64 {
        return Err(invalid("a drain is of 0 to 100%, over at most 24h"));
    }
    if change.percent > 0 && catalog.usage(IMPORTS).0 + catalog.usage(EXPORTS).0 == 0 {
        let why = "this cluster has no link, so no call can leave its region; add one with 'quorate link import'";
        return Err(Error::new(ErrorCode::FailedPrecondition, why));
    }
    let settings = v1::RegionSettings {
        drain_percent: change.percent,
        ramp_ms: change.over_ms * 100 / u64::from(change.percent.abs_diff(drained).max(1)),
        signature: Some(by.clone()),
        ..before
    };
    let action = match change.percent {
        0 => format!("restore the region {}", settings.name),
        percent => format!("drain the region {} by {percent}%", settings.name),
    };
    let amendment = put(catalog, REGION.to_owned(), &settings);
    audited(catalog, amendment, action, by)
}

/// # Errors
/// `InvalidArgument` for a scope that no service can be in.
pub fn set_export(
    catalog: &Catalog,
    mut export: v1::LinkExport,
    by: &v1::Signature,
) -> Result<Amendment, Error> {
    if !(1..=MAX_SCOPES).contains(&export.services.len()) {
        return Err(invalid(format!(
            "an export needs 1 to {MAX_SCOPES} services or patterns, such as shop/orders, 'shop/*' or '*/*'"
        )));
    }
    for scope in &mut export.services {
        if scope.name.contains('*') || (scope.namespace.contains('*') && scope.namespace != "*") {
            return Err(invalid(
                "a * stands for a whole namespace, or for the end of a name, as in '*/orders' or 'shop/order*'",
            ));
        }
        let is_open = scope.prefix && scope.name.is_empty();
        let name = if is_open { "any" } else { &scope.name };
        let key = match &*scope.namespace {
            "*" => ServiceKey::new("any", name),
            namespace => ServiceKey::new(namespace, name),
        }?;
        if scope.namespace.is_empty() {
            key.namespace().clone_into(&mut scope.namespace);
        }
    }
    export.signature = Some(by.clone());
    let first = state::scope_text(&export.services[0]);
    let action = match export.services.len() - 1 {
        0 => format!("export {first} to the region {}", export.region),
        more => format!(
            "export {first} and {more} more to the region {}",
            export.region
        ),
    };
    let name = link_name(catalog, EXPORTS, &export.region)?;
    audited(catalog, put(catalog, name, &export), action, by)
}

/// Also returns the import, which keeps the earlier settings that the change leaves out.
///
/// # Errors
/// `InvalidArgument` for a token that is damaged, or for another region.
pub fn set_import(
    catalog: &Catalog,
    change: &v1::SetImport,
    by: &v1::Signature,
) -> Result<(Amendment, v1::LinkImport), Error> {
    if change.token.len() + change.client_identity.len() > MAX_IMPORT_BYTES {
        return Err(invalid(
            "the token and the client certificate have more than 128 KiB; check the files",
        ));
    }
    let mut token = token::parse(&change.token)?;
    token.home_region = origin::name("region", &token.home_region)?;
    let (home, own) = (token.home_region.clone(), require_region(catalog)?.name);
    let name = link_name(catalog, IMPORTS, &home)?;
    if token.region != own {
        return Err(invalid(format!(
            "the token is for the region {}, but this cluster is {own}; in {home}, run 'quorate link export {own}'",
            origin::name("region", &token.region)?
        )));
    }
    let before: Option<v1::LinkImport> = read(catalog, &name);
    let keep = match Duration::from_millis(change.keep_ms) {
        Duration::ZERO => before
            .as_ref()
            .map_or(DEFAULT_KEEP, |it| Duration::from_millis(it.keep_ms)),
        keep if (MIN_KEEP..=MAX_KEEP).contains(&keep) => keep,
        _ => return Err(invalid("copies can be kept for 5s to 7d")),
    };
    // The same token still needs the learned addresses and CAs, but may be meant for a cluster that was replaced.
    let same = before
        .as_ref()
        .filter(|it| it.token.as_ref() == Some(&token));
    let learned = same.and_then(|it| it.home.clone());
    let import = v1::LinkImport {
        home: learned.map(|home| v1::LinkHome { epoch: 0, ..home }),
        token: Some(token),
        keep_ms: keep.as_millis() as u64,
        client_identity: match before {
            Some(before) if change.client_identity.is_empty() => before.client_identity,
            _ => change.client_identity.clone(),
        },
        signature: Some(by.clone()),
    };
    token::connector(&import)?;
    let action = format!("import the region {home}");
    let amendment = audited(catalog, put(catalog, name, &import), action, by)?;
    Ok((amendment, import))
}

/// Stores what was learned about the home of `import`. `None` if that is stored, or if an operator has changed the import.
pub fn set_home(
    catalog: &Catalog,
    import: &v1::LinkImport,
    home: &v1::LinkHome,
) -> Option<Amendment> {
    let name = format!("{IMPORTS}{}", import.token.as_ref()?.home_region);
    let mut stored: v1::LinkImport = read(catalog, &name)?;
    let is_new = stored.home.replace(home.clone()).unwrap_or_default() != *home;
    (is_new && has_same_settings(&stored, import)).then(|| put(catalog, name, &stored))
}

/// Whether two imports differ only in what was learned.
pub fn has_same_settings(one: &v1::LinkImport, other: &v1::LinkImport) -> bool {
    let settings = |it: &v1::LinkImport| v1::LinkImport {
        home: None,
        ..it.clone()
    };
    settings(one) == settings(other)
}

/// Removes the import or the export of a region.
///
/// # Errors
/// `NotFound`.
pub fn remove(
    catalog: &Catalog,
    region: &str,
    is_import: bool,
    by: &v1::Signature,
) -> Result<Amendment, Error> {
    let (directory, link) = match is_import {
        true => (IMPORTS, format!("import from the region {region}")),
        false => (EXPORTS, format!("export to the region {region}")),
    };
    let name = format!("{directory}{region}");
    if catalog.get(&name).is_none() {
        let why = format!("there is no {link}; 'quorate link list' shows the links");
        return Err(Error::new(ErrorCode::NotFound, why));
    }
    let amendment = deleting(catalog, [name]);
    audited(catalog, amendment, format!("remove the {link}"), by)
}
