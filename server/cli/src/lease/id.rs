//! Lease IDs as people paste them: in hexadecimal from tables, etcdctl and lock keys, or in decimal from JSON.

use quorate_server_base::failure::Failure;
use quorate_server_base::readable::lease_id;
use quorate_types::input;

use super::super::Context;
use crate::usage;

/// Generated IDs are longer than this. Shorter ones were chosen by a program, so both readings may well be in use.
const SHORT: usize = 10;

/// A lease ID from the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseId {
    Certain(i64),
    /// The ID has only digits, and is valid in both bases.
    Either {
        hexadecimal: i64,
        decimal: i64,
    },
}

impl LeaseId {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let text = input::trim(text).to_ascii_lowercase();
        let (sign, unsigned) = text.split_at(usize::from(text.starts_with('-')));
        let digits = unsigned.strip_prefix("0x").unwrap_or(unsigned);
        let read = |radix| {
            let id = i64::from_str_radix(&format!("{sign}{digits}"), radix).ok();
            id.filter(|&id| id != 0 && digits.chars().all(|digit| digit.is_digit(radix)))
        };
        // Decimal IDs are never printed with a leading zero.
        let decimal = read(10).filter(|_| !unsigned.starts_with('0'));
        match (read(16), decimal) {
            (Some(hexadecimal), Some(decimal)) if hexadecimal != decimal => {
                if digits.len() <= SHORT {
                    let ambiguous = ambiguous(hexadecimal, decimal);
                    return Err(format!(
                        "{ambiguous}. If it is a TTL, 'quorate lease grant {text}' prints the ID of a new lease"
                    ));
                }
                Ok(Self::Either {
                    hexadecimal,
                    decimal,
                })
            }
            (Some(id), _) | (_, Some(id)) => Ok(Self::Certain(id)),
            (None, None) => Err(
                "expected a lease ID as 'quorate lease list' prints it, such as 194d7a1b2c3d4e5f"
                    .to_owned(),
            ),
        }
    }

    /// The ID. Of two readings, it is the one that names a lease.
    pub(crate) async fn resolve(self, context: &Context) -> Result<i64, Failure> {
        let (hexadecimal, decimal) = match self {
            Self::Certain(id) => return Ok(id),
            Self::Either {
                hexadecimal,
                decimal,
            } => (hexadecimal, decimal),
        };
        let find = |id| context.call(context.client.lease_time_to_live(id));
        match (find(hexadecimal).await?, find(decimal).await?) {
            (Some(_), Some(_)) => Err(usage(ambiguous(hexadecimal, decimal))),
            (None, Some(_)) => Ok(decimal),
            (_, None) => Ok(hexadecimal),
        }
    }
}

fn ambiguous(hexadecimal: i64, decimal: i64) -> String {
    let prefixed = |id| lease_id(id).replace('-', "");
    let sign = if decimal < 0 { "-" } else { "" };
    format!(
        "the lease ID is ambiguous; write {sign}0x{} if it is hexadecimal, or {sign}0x{} if it is decimal",
        prefixed(hexadecimal),
        prefixed(decimal)
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_short_id_needs_a_clear_base() {
        for (text, id) in [
            ("7", 7),
            ("0x10", 16),
            ("010", 16),
            (" '1F'\r", 31),
            ("-a", -10),
        ] {
            assert_eq!(LeaseId::parse(text), Ok(LeaseId::Certain(id)), "{text}");
        }
        let error = LeaseId::parse("10").unwrap_err();
        assert!(error.contains("0x000000000000000a if it is decimal"));
        for bad in [
            "",
            "0",
            "0x",
            "-",
            "--1",
            "+a",
            "1.2e18",
            "é",
            "ffffffffffffffff",
        ] {
            assert!(LeaseId::parse(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn a_printed_id_is_never_read_as_another(id in any::<i64>(), shift in 0..64u32) {
            let id: i64 = (id >> shift) | 1;
            for text in [lease_id(id), id.to_string()] {
                match LeaseId::parse(&text) {
                    Ok(LeaseId::Certain(read)) => prop_assert_eq!(read, id),
                    Ok(LeaseId::Either { hexadecimal, decimal }) => {
                        prop_assert!(hexadecimal == id || decimal == id);
                    }
                    Err(_) => prop_assert!(text.len() <= SHORT + 1),
                }
            }
        }
    }
}
