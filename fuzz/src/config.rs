//! The server's settings in each notation. The input's first line names the notation, and the rest is the text.

use std::collections::BTreeSet;
use std::fs;

use quorate_server::settings_check::{etcd, serve};

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "config",
    seeds,
    run,
    is_protobuf: false,
};

/// A value of each type. Each flag in the help gets a seed with the first one that it accepts.
const VALUES: &[&str] = &[
    "one=http://10.0.0.1:2380,two=[::1]:2380",
    "10.0.0.1:2379",
    "http://localhost:2379,http://10.0.0.1:2380/",
    "https://ui.example.com",
    "1h30m",
    "2s",
    "150ms",
    "2MiB",
    "15%",
    "1000",
    "100",
    "true",
    "info,openraft=debug",
    "json",
    "voter",
    "learner",
    "existing",
    "revision",
];

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![
        "toml\n# Comment\nname = 'one'\njoin = [\n  \"a:1\",\n  \"b:2\",\n]\n".to_owned(),
        "yaml\n---\nname: &name one # Comment\ndata-dir: *name\nlog-outputs: [stderr]\n\
         listen-peer-urls:\n  - http://a:1\npeer-transport-security:\n  auto-tls: false\n"
            .to_owned(),
        "serve\n--discovery-token=t\n--discovery-endpoints=a:1".to_owned(),
        "serve\n--auto-compaction-mode=revision\n--auto-compaction-retention=10".to_owned(),
    ];
    let mut add = |texts: &dyn Fn(&str) -> String| {
        let mut texts = VALUES.iter().map(|value| texts(value));
        seeds.extend(texts.find(|text| run(text.as_bytes())));
    };
    for name in flags_in(&serve(&["--help"]).unwrap_err()) {
        add(&|value| format!("serve\n--{name}={value}"));
        add(&|value| format!("toml\n{name} = \"{value}\""));
    }
    for name in flags_in(&etcd(&["--help"], &[]).unwrap_err()) {
        let variable = name.to_uppercase().replace('-', "_");
        add(&|value| format!("etcd\n-{name}={value}"));
        add(&|value| format!("etcd\nETCD_{variable}={value}"));
        add(&|value| format!("yaml\n{name}: {value}"));
    }
    seeds.into_iter().map(String::into_bytes).collect()
}

fn flags_in(help: &str) -> BTreeSet<&str> {
    let lines = help
        .lines()
        .filter_map(|line| line.trim().strip_prefix("--"));
    lines
        .filter_map(|line| line.split([' ', '[']).next())
        .collect()
}

fn run(input: &[u8]) -> bool {
    let input = String::from_utf8_lossy(input);
    let Some((notation, text)) = input.split_once('\n') else {
        return false;
    };
    let result = match notation {
        "toml" | "yaml" => {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, text).unwrap();
            let path = file.path().to_str().unwrap();
            match notation {
                "toml" => serve(&["--config", path]),
                _ => etcd(&["--config-file", path], &[]),
            }
        }
        // These flags would read a file that the input names.
        _ if text.to_lowercase().contains("config") => return false,
        "serve" => serve(&text.lines().collect::<Vec<_>>()),
        "etcd" => {
            let (variables, flags): (Vec<_>, Vec<_>) =
                text.lines().partition(|line| line.starts_with("ETCD_"));
            let variables = variables.iter().filter_map(|line| line.split_once('='));
            etcd(&flags, &variables.collect::<Vec<_>>())
        }
        _ => return false,
    };
    result.is_ok()
}
