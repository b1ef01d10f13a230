//! Makes untrusted text safe to show on a terminal or in a log: one line, no control sequences, bounded length.

use std::fmt::Write;

/// Escapes control characters as Rust does (`\n`, `\u{1b}`). Of more than `limit` characters, leaves out the middle:
/// the end of a message holds its advice.
#[must_use]
pub fn printable(text: &str, limit: usize) -> String {
    let omitted = text.chars().count().saturating_sub(limit);
    let head = limit - limit / 4;
    let mut shown = String::new();
    let mut characters = text.chars();
    escape(characters.by_ref().take(head), &mut shown);
    if omitted > 0 {
        let _ = write!(shown, "...[{omitted} characters omitted]...");
    }
    escape(characters.skip(omitted), &mut shown);
    shown
}

fn escape(characters: impl Iterator<Item = char>, shown: &mut String) {
    for character in characters {
        // Unicode's Bidi_Control characters reorder a row; U+2028 and U+2029 break it.
        let moves_text = matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        );
        if character.is_control() || moves_text {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_characters_that_control_the_display_are_escaped() {
        let plain = "C:\\dir \"é\" שלום 日本 👩\u{200d}💻";
        assert_eq!(printable(plain, 100), plain);
        assert_eq!(
            printable("\0\t\r\n\x1b\x7f\u{9b}\u{2028}\u{202e}\u{2066}", 100),
            r"\u{0}\t\r\n\u{1b}\u{7f}\u{9b}\u{2028}\u{202e}\u{2066}"
        );
    }

    #[test]
    fn long_text_loses_its_middle() {
        assert_eq!(printable("äbcdefgh", 8), "äbcdefgh");
        assert_eq!(
            printable("äbcdef123g\n", 8),
            r"äbcdef...[3 characters omitted]...g\n"
        );
    }
}
