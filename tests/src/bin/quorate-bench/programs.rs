//! The SDKs of other languages measure themselves: one program for each language and figure, which prints its
//! numbers, separated by white space.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The SDKs to measure. One whose option is absent is skipped.
#[derive(clap::Args, Debug)]
pub(crate) struct Sdks {
    /// A Python interpreter that has the quorate package.
    #[arg(long)]
    python: Option<PathBuf>,
    /// The Node.js binary. The package in bindings/node must be built.
    #[arg(long)]
    node: Option<PathBuf>,
    /// Directory of the programs built from tests/bench/*.c.
    #[arg(long)]
    c: Option<PathBuf>,
    /// An argument file for `java`, with the SDK's class path and native library.
    #[arg(long)]
    java: Option<PathBuf>,
    /// Directory of the programs built from tests/bench/go.
    #[arg(long)]
    go: Option<PathBuf>,
}

impl Sdks {
    pub(crate) fn programs(&self) -> Vec<Programs> {
        let script = |interpreter, extension| Start::Script {
            interpreter,
            extension,
        };
        let starts = [
            ("Python", self.python.clone().map(|path| script(path, "py"))),
            ("Node.js", self.node.clone().map(|path| script(path, "mjs"))),
            ("C", self.c.clone().map(Start::Built)),
            ("Java", self.java.clone().map(Start::Java)),
            ("Go", self.go.clone().map(Start::Built)),
        ];
        starts
            .into_iter()
            .filter_map(|(language, start)| start.map(|start| Programs { language, start }))
            .collect()
    }
}

/// How the programs of a language are started.
pub(crate) struct Programs {
    /// For the rows.
    pub(crate) language: &'static str,
    start: Start,
}

enum Start {
    /// `tests/bench/FIGURE.EXTENSION`, with an interpreter.
    Script {
        interpreter: PathBuf,
        extension: &'static str,
    },
    /// `tests/bench/FIGURE.java`, with this argument file.
    Java(PathBuf),
    /// `FIGURE` in this directory.
    Built(PathBuf),
}

impl Programs {
    /// A JVM's resident size shows its heap policy, not what a client needs.
    pub(crate) fn measures_memory(&self) -> bool {
        !matches!(self.start, Start::Java(_))
    }

    /// Runs the program for a figure and reads `N` numbers.
    pub(crate) fn numbers<const N: usize>(
        &self,
        figure: &str,
        arguments: &[&str],
    ) -> Result<[f64; N]> {
        let source = |extension| {
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("bench/{figure}.{extension}"))
        };
        let mut command;
        match &self.start {
            Start::Script {
                interpreter,
                extension,
            } => {
                command = Command::new(interpreter);
                command.arg(source(*extension));
            }
            Start::Java(file) => {
                command = Command::new("java");
                command.arg(format!("@{}", file.display()));
                command.arg(source("java"));
            }
            Start::Built(directory) => command = Command::new(directory.join(figure)),
        }
        numbers(command.args(arguments))
    }
}

/// Runs a program that prints `N` numbers.
pub(crate) fn numbers<const N: usize>(command: &mut Command) -> Result<[f64; N]> {
    let name = || {
        let arguments: Vec<OsString> = command.get_args().map(Into::into).collect();
        format!("{} {arguments:?}", command.get_program().display())
    };
    let name = name();
    let output = command
        .output()
        .with_context(|| format!("cannot run {name}"))?;
    ensure!(
        output.status.success(),
        "{name} failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout)?;
    let numbers: Vec<f64> = text
        .split_whitespace()
        .map(str::parse)
        .collect::<Result<_, _>>()
        .with_context(|| format!("{name} printed {text:?}"))?;
    let count = numbers.len();
    numbers
        .try_into()
        .ok()
        .with_context(|| format!("{name} printed {count} numbers instead of {N}"))
}
