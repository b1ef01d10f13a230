//! Reads a server's settings without starting it: the entry point of the parser tests and the fuzzer in `fuzz/`.

use quorate_server_config::{Config, EtcdRequest, ServeArguments, etcd_help};

/// Resolves the flags of `quorate serve`, and returns the settings in their debug format.
///
/// # Errors
/// The usage error, or the help text.
pub fn serve(flags: &[&str]) -> Result<String, String> {
    let front_ends = crate::front_ends::flags();
    let matches = ServeArguments::command(&front_ends)
        .try_get_matches_from(flags)
        .and_then(|matches| ServeArguments::read(&front_ends, &matches));
    resolve(matches.map_err(|error| error.to_string())?)
}

/// Resolves the flags and variables of `quorate etcd`, and returns the settings in their debug format.
///
/// # Errors
/// The usage error, or the help text.
pub fn etcd(flags: &[&str], variables: &[(&str, &str)]) -> Result<String, String> {
    let flags = flags.iter().map(|&flag| flag.to_owned());
    let variables = variables
        .iter()
        .map(|&(name, value)| (name.to_owned(), value.to_owned()));
    match EtcdRequest::read(flags, variables)? {
        EtcdRequest::Serve(settings) => resolve(settings.arguments),
        EtcdRequest::Help | EtcdRequest::Version => Err(etcd_help()),
    }
}

fn resolve(arguments: ServeArguments) -> Result<String, String> {
    let mut config = Config::resolve(arguments).map_err(|failure| failure.to_string())?;
    // Callers compare the settings of different notations.
    config.from_etcd = false;
    config.startup_files.clear();
    config.front_ends = config.front_ends.without_flags();
    config.etcd = quorate_server_config::EtcdOptions::default();
    Ok(format!("{config:?}"))
}
