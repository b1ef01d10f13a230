//! What a number of voters risks, for a person.

/// What speaks against so many voters; `None` if nothing does.
pub fn advice(voters: usize) -> Option<String> {
    match voters {
        0 | 3 | 5 | 7 => None,
        1 => Some(
            "the cluster has one voter: it is unavailable if that member fails, and loses all data if its disk is \
             lost; use three voters to tolerate one failure"
                .to_owned(),
        ),
        2 => Some(
            "the cluster has two voters: it loses quorum if either fails, which makes it less available than one; \
             add a third".to_owned(),
        ),
        even if even.is_multiple_of(2) => Some(format!(
            "the cluster has {even} voters: it tolerates {} of them failing, as {} would, but needs a larger \
             quorum; add or remove one voter",
            (even - 1) / 2,
            even - 1
        )),
        many => Some(format!(
            "the cluster has {many} voters: every write waits for {} of them; keep at most seven, and add \
             learners or proxies to serve more clients",
            many / 2 + 1
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_and_even_numbers_are_warned_of() {
        for good in [3, 5, 7] {
            assert_eq!(advice(good), None);
        }
        for (voters, word) in [
            (1, "disk"),
            (2, "either"),
            (4, "tolerates 1 "),
            (6, "tolerates 2 "),
            (9, "5 of them"),
        ] {
            let told = advice(voters).unwrap();
            assert!(told.contains(word), "{told}");
        }
    }
}
