//! Finds environment variables that look like misspelt settings, which the server would otherwise ignore silently.

use super::ServeArguments;
use super::etcd::Flag;
use super::file::{kebab_case, near_misses};

/// Variables that `quorate elect` sets for its command, or that clients read, and that resemble a setting.
const NOT_SETTINGS: [&str; 3] = [
    "QUORATE_TLS_CA",
    "QUORATE_ELECTION_NAME",
    "QUORATE_ELECTION_TOKEN",
];

/// One warning for each of these variable names that is close to a setting's. Other `QUORATE_*` names are not
/// mistakes: clients read some, and Kubernetes sets some for a Service named `quorate`.
pub fn misspelt_variables(
    front_ends: &[clap::Arg],
    names: impl IntoIterator<Item = String>,
) -> Vec<String> {
    let mut settings = ServeArguments::setting_names(front_ends);
    settings.push("config".to_owned());
    let variable = |setting: &str| format!("QUORATE_{}", setting.to_uppercase().replace('-', "_"));
    let warning = |name: String| {
        let spelling = kebab_case(&name);
        let spelling = spelling.strip_prefix("quorate-")?;
        let etcd_equivalent = Flag::all()
            .find(|flag| flag.name == spelling)
            .and_then(Flag::setting);
        let near = near_misses(etcd_equivalent.as_deref().unwrap_or(spelling), &settings);
        let meant = variable(near.first()?);
        (meant != name && !NOT_SETTINGS.contains(&name.as_str()))
            .then(|| format!("ignoring unknown environment variable {name}; did you mean {meant}?"))
    };
    names.into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_close_to_a_setting_get_a_warning() {
        for (name, meant) in [
            ("QUORATE_DATADIR", "QUORATE_DATA_DIR"),
            ("quorate_data_dir", "QUORATE_DATA_DIR"),
            ("QUORATE_QOUTA", "QUORATE_QUOTA"),
            ("QUORATE_LISTEN_CLIENT_URLS", "QUORATE_LISTEN_CLIENT"),
        ] {
            let warnings = misspelt_variables(&[], [name.to_owned()]);
            assert!(warnings[0].ends_with(&format!("{name}; did you mean {meant}?")));
        }
        let others = "ROLE ROLES CONFIG ENDPOINTS NAMESPACE OUTPUT REQUEST_TIMEOUT LOCK_NAME LOCK_TOKEN \
                      ELECTION_NAME ELECTION_TOKEN INSTANCE_ID PORT PORT_2379_TCP SERVICE_HOST SERVICE_PORT";
        let others = others.split(' ').map(|name| format!("QUORATE_{name}"));
        assert_eq!(misspelt_variables(&[], others), [""; 0]);
    }
}
