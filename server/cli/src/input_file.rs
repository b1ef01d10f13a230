//! Reads a text file that a command is given, or stdin for `-`.

use std::io::{IsTerminal, Read};
use std::path::Path;

use quorate_server_base::failure::{Exit, Failure, warn};

pub(super) fn file_name(path: &Path) -> String {
    match path.to_str() {
        Some("-") => "stdin".to_owned(),
        _ => path.display().to_string(),
    }
}

/// The text of a `subject` such as "policy", which has about `max_bytes` at most.
pub fn read_text(path: &Path, subject: &str, max_bytes: usize) -> Result<String, Failure> {
    let failed = |why: String| {
        Failure::new(
            Exit::Usage,
            format!("cannot read {}: {why}", file_name(path)),
        )
    };
    let source: Box<dyn Read> = if path == Path::new("-") {
        if std::io::stdin().is_terminal() {
            warn(format!(
                "reading the {subject} from the terminal; end it with Ctrl-D"
            ));
        }
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path).map_err(|error| failed(error.to_string()))?)
    };
    // UTF-16 takes twice the bytes.
    let (limit, mut bytes) = (2 * max_bytes + 2, Vec::new());
    let read = source.take(limit as u64 + 1).read_to_end(&mut bytes);
    if read.map_err(|error| failed(error.to_string()))? > limit {
        return Err(failed(format!(
            "it is larger than {} KiB; split it",
            max_bytes >> 10
        )));
    }
    quorate_server_config::decode(&bytes).map_err(failed)
}
