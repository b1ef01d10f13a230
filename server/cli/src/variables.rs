//! Finds environment variables that look like misspelt connection settings, which would be ignored silently.

use clap::{Args, Command};
use quorate_server_config::near_misses;

use super::Connection;
use super::security::SECRET_SETTINGS;

/// One warning for each of these variable names that is close to a client command's variable.
pub(super) fn misspelt(
    names: impl IntoIterator<Item = String>,
    server_settings: &[String],
) -> Vec<String> {
    let connection = Connection::augment_args(Command::new("connection"));
    let flags = connection
        .get_arguments()
        .filter_map(|flag| flag.get_long());
    let flags: Vec<String> = flags.chain(SECRET_SETTINGS).map(str::to_owned).collect();
    let warning = |name: String| {
        let upper = name.to_uppercase();
        let near = near_misses(upper.strip_prefix("QUORATE_")?, &flags);
        let meant = format!("QUORATE_{}", near.first()?.to_uppercase().replace('-', "_"));
        let setting = upper
            .strip_prefix("QUORATE_")?
            .to_lowercase()
            .replace('_', "-");
        (meant != name && !server_settings.contains(&setting))
            .then(|| format!("ignoring unknown environment variable {name}; did you mean {meant}?"))
    };
    names.into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_the_server_and_of_wrapped_commands_are_no_mistakes() {
        let others = "ENDPOINTS NAMESPACE OUTPUT REQUEST_TIMEOUT CONFIG LOCK_NAME LOCK_TOKEN ELECTION_NAME \
                      ELECTION_TOKEN BARRIER_NAME BARRIER_TOKEN ONCE_NAME ONCE_TIME ONCE_TOKEN \
                      SCHEDULE_NAME SCHEDULE_TIME SCHEDULE_TOKEN \
                      PARTITION_GROUP PARTITION_NAME PARTITION_TOKEN PARTITION_CHECKPOINT \
                      INSTANCE_ID PORT PORT_2379_TCP SERVICE_HOST SERVICE_PORT USER PASSWORD \
                      PASSWORD_FILE TOKEN CREDENTIALS TLS_CA TLS_CERT TLS_KEY TLS_SERVER_NAME";
        let settings = quorate_server_config::ServeArguments::setting_names(&[]);
        let mut names = settings.clone();
        names.extend(others.split(' ').map(str::to_owned));
        let variable = |name: &String| format!("QUORATE_{}", name.to_uppercase().replace('-', "_"));
        assert_eq!(misspelt(names.iter().map(variable), &settings), [""; 0]);
    }
}
