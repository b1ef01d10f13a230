//! The start of a staging copy, perhaps with the original's configuration file.

use quorate_server_base::authority::{Authority, hex, now};
use quorate_server_base::failure::{Failure, usage};
use quorate_server_catalog::staging::SECRETS_WARNING;
use quorate_server_config::{Config, OutsideSetting};
use quorate_server_data_dir::Identity;

/// Removes the settings with which a copy would act as the original, and logs its access to document secrets.
///
/// # Errors
/// The flags name the original's CA.
pub(super) fn restrict(config: &mut Config) -> Result<(), Failure> {
    let Some(original_pins) = Identity::of_directory(&config.data_dir).and_then(|it| it.staging)
    else {
        return Ok(());
    };
    config.is_staging = true;
    if config.backups.is_some() && config.staging_ignores(OutsideSetting::Backups) {
        config.backups = None;
    }
    if !config.receivers.all.is_empty() && config.staging_ignores(OutsideSetting::Alerts) {
        config.receivers.all.clear();
    }
    if config.auth.jwt.is_some() && config.staging_ignores(OutsideSetting::Jwt) {
        config.auth.jwt = None;
    }
    if config.secret_keys.ids().is_empty() {
        tracing::info!(
            "this staging copy cannot read the original's document secrets, because it has no key in --secrets-key-file"
        );
    } else {
        tracing::warn!("{SECRETS_WARNING}");
    }
    if let Some(files) = &config.secure.ca
        && let Ok(given) = Authority::load(&files.certificates, &files.key, now())
        && given
            .pins()
            .iter()
            .any(|pin| original_pins.contains(&hex(pin)))
    {
        let why = "this is a staging copy, and --ca-cert-file has the original's CA; remove it and --ca-key-file";
        return Err(usage(why));
    }
    Ok(())
}
