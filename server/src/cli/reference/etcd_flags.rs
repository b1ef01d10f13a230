//! Generates and checks `docs/reference/etcd-flags.md`.

use quorate_server_config::{ETCD_GATES, EtcdFlag, EtcdMeaning, etcd_key_of};

use super::markdown::{inline, table};
use super::{arguments, root};

const INTRODUCTION: &str = "\
<!-- Generated from the tables in server/config/src/etcd by server/src/cli/reference/etcd_flags.rs. Run `make docs` to update it. -->

# etcd's flags

`quorate etcd`, or the binary invoked under the name `etcd`, takes the flags, variables and configuration file of etcd 3.4
to 3.7. It does not read `QUORATE_*` variables, so settings that etcd lacks, such as `--roles`, need
[`quorate serve`](configuration.md). See also [Migrating from etcd](../guides/migrating-from-etcd.md).

## Syntax

- Flags take one dash or two, and any flag may have the prefix `experimental-`. An unknown flag is an error.
- Each flag has a variable: `--data-dir` is `ETCD_DATA_DIR`. An unknown `ETCD_*` variable logs a warning.
- With `--config-file`, all other flags and variables are ignored. A key is a flag's name, unless the tables show another
  one, in which dots separate sections. Durations in the file are nanoseconds. An unknown key logs a warning.
- Values have Go's grammar: `0x10` and `020` are 16, and `1.5h` is a duration. The file has YAML 1.1's types.
- A URL is `http://`, `https://`, `unix://` or `unixs://`. `0.0.0.0` accepts IPv6 as well. Only `https://` and `unixs://`
  turn [TLS](../operations/tls.md) on; on any other address, the TLS flags log a warning and **there is no encryption**.
- As in etcd, `--client-cert-auth` without a CA file trusts the system's CAs, and with `--auto-tls` checks nothing. Allowed
  names and a CRL need a CA. Each of these logs a warning, on the peer port too.
- The bootstrap flags count only on a member's first start.

## Differences from etcd

The server starts with a warning where etcd would not: with a value in [Quorate's own forms](input-forms.md) such as
`8GiB`, a host name to listen on, no `--advertise-client-urls`, both a flag and its variable (the flag wins), or a log
file or `--wal-dir` that cannot be used. The meaning is clear, or the member can serve without it.

It refuses to start where etcd would, in these cases:

| case | reason |
|---|---|
| A running member in `--initial-cluster` belongs to another cluster | The new member would bootstrap a second cluster. To replace a cluster with an empty one, stop all its members first. |
| A Unix socket's path is another kind of file, or a running server's socket | etcd deletes it, which loses the file or cuts that server off. |
| `--client-cert-file` cannot be loaded, although no address has TLS | Probes over TLS present this certificate. |
| `etcd gateway`, `etcd grpc-proxy` | They are separate programs; etcd's own work in front of Quorate. |

These defaults and ranges differ:

| flag | here | reason |
|---|---|---|
| `--quota-backend-bytes 0` | 8 GiB, not 2 GiB | It is the default of `quorate serve`. A negative value disables it. |
| `--cors` | no origin, not `*` | Otherwise any web page could write to a server that its visitor can reach. |
| `--corrupt-check-time 0` | every 12 hours, not never | The check is always enabled. |
| advertised URLs, if only listen URLs are given | the listen URLs, not `localhost` | etcd's default would lead elsewhere. |
| `--max-request-bytes` | 4 KiB to 64 MiB | Every member holds a whole request in memory. A value outside the range is clamped, with a warning. |
| `--max-answer-size` | 256 MiB by default | One request must not exhaust the memory. etcd has neither this flag nor a limit on responses. |
| `--auto-defrag-after` | off by default | It enables [automatic defragmentation](../operations/compaction-and-quota.md#automatic-defragmentation), which etcd lacks. |
| `--watch-progress-notify-interval` | 100ms to 24h | Each interval visits every watch. A value outside the range is clamped, with a warning. |
| `--cipher-suites` | no CBC, RC4 or RSA key exchange | Those suites have known weaknesses, and are ignored with a warning. |
| `--client-cert-file`, `--client-key-file` | the certificate for probes | The JSON gateway makes no connection that would need it. |

`--wal-dir` makes `wal` in the data directory a symbolic link to `WAL_DIR/quorate-MEMBER_ID`, and leaves etcd's files in
`WAL_DIR` alone. After moving or copying that subdirectory, give the flag its new parent. A member whose log is already
in the data directory keeps it there, and logs how to move it.

";

#[test]
fn reference_page_is_current() {
    let root = root();
    let serve = root.find_subcommand("serve").unwrap();
    let (mut mapped, mut own) = (Vec::new(), Vec::new());
    let (mut absent, mut moot) = (Vec::new(), Vec::<[String; 2]>::new());
    for flag in EtcdFlag::all() {
        let name = match etcd_key_of(flag.name) {
            key if key == flag.name => format!("`--{key}`"),
            key => format!("`--{}`<br>`{key}`", flag.name),
        };
        let default = match flag.default {
            "" => String::new(),
            default => format!("`{default}`"),
        };
        match flag.meaning {
            EtcdMeaning::Sets(field, _) => {
                let setting = arguments(serve).find(|setting| setting.get_id() == field);
                let long = setting.and_then(|setting| setting.get_long());
                let long = long.unwrap_or_else(|| panic!("{name} maps to unknown setting {field}"));
                mapped.push([name, default, format!("`--{long}`")]);
            }
            EtcdMeaning::Does(effect, _) => own.push([name, default, inline(effect)]),
            EtcdMeaning::Absent(reason) => absent.push([name, default, inline(reason)]),
            EtcdMeaning::Moot(reason) => match moot.last_mut() {
                Some([names, same]) if *same == inline(reason) => *names += &format!("<br>{name}"),
                _ => moot.push([name, inline(reason)]),
            },
        }
    }
    let gates = ETCD_GATES
        .iter()
        .map(|(name, meaning)| [format!("`{name}`"), inline(meaning)]);
    let page = format!(
        "{INTRODUCTION}## Flags that take effect\n\n\
         These are settings of [`quorate serve`](configuration.md) under etcd's names:\n\n{}\
         These exist only in `quorate etcd`:\n\n{}\
         ## Flags without an effect\n\n\
         These ask for a feature that does not exist. Any value but the default logs a warning:\n\n{}\
         These have no meaning here, and are accepted silently:\n\n{}\
         ## Feature gates\n\n{}",
        table(
            ["Flag, YAML key", "Default", "`quorate serve` flag"],
            mapped
        ),
        table(["Flag, YAML key", "Default", "Effect"], own),
        table(["Flag, YAML key", "Default", "Reason"], absent),
        table(["Flag, YAML key", "Reason"], moot),
        table(["Gate", "Effect, or why it has none"], gates),
    );
    expect_test::expect_file!["../../../../docs/reference/etcd-flags.md"]
        .assert_eq(&format!("{}\n", page.trim_end()));
}
