//! Reads a text file that a command is given, or stdin for `-`.

use std::io::{IsTerminal, Read};
use std::path::Path;

use quorate_server_base::failure::{Failure, warn};
use quorate_types::input::text;

use crate::usage;

pub(super) fn file_name(path: &Path) -> String {
    match path.to_str() {
        Some("-") => "stdin".to_owned(),
        _ => path.display().to_string(),
    }
}

/// The text of a `subject` such as "policy", which has about `max_bytes` at most.
pub fn read_text(path: &Path, subject: &str, max_bytes: usize) -> Result<String, Failure> {
    let failed = |why: String| usage(format!("cannot read {}: {why}", file_name(path)));
    let source: Box<dyn Read> = if path == Path::new("-") {
        if std::io::stdin().is_terminal() {
            warn(format!(
                "reading the {subject} from the terminal; end it with Ctrl-D"
            ));
        }
        Box::new(std::io::stdin())
    } else {
        Box::new(quorate_server_config::open(path).map_err(failed)?)
    };
    text::document(source, max_bytes).map_err(failed)
}
