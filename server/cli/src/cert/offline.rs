//! `quorate cert root` and `create-ca`, which work on files alone.

use std::path::PathBuf;

use clap::Args;
use quorate_auth::ROOT;
use quorate_server_base::authority::files::{Files, PRIVATE, PUBLIC, ROOT_FILE};
use quorate_server_base::authority::{Authority, Holder, ROOT_LIFETIME, files, now};
use quorate_server_base::failure::{Exit, Failure, warn};

use super::destination::Destination;
use super::local;
use crate::usage;

#[derive(Args, Debug)]
pub struct RootArguments {
    /// Data directory of a member, which may be running
    #[arg(
        long,
        env = "QUORATE_DATA_DIR",
        hide_env_values = true,
        value_name = "DIR",
        default_value = "./quorate.data"
    )]
    data_dir: PathBuf,
    /// Use the CA in this file, and no data directory
    #[arg(long, value_name = "FILE", requires = "ca_key_file")]
    ca_cert_file: Option<PathBuf>,
    /// Key of --ca-cert-file
    #[arg(long, value_name = "FILE", requires = "ca_cert_file")]
    ca_key_file: Option<PathBuf>,
    /// File to write, or - for stdout [default: root.pem, in the data directory if one is used]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    mode: crate::file_mode::FileMode,
}

#[derive(Args, Debug)]
pub struct CreateCaArguments {
    /// File to write the certificate to. It is valid for ten years
    #[arg(long, value_name = "FILE", default_value = "ca.pem")]
    cert_file: PathBuf,
    /// File to write the key to, with mode 0600
    #[arg(long, value_name = "FILE", default_value = "ca-key.pem")]
    key_file: PathBuf,
    /// Succeed without a change if the files already hold a CA
    #[arg(long)]
    if_missing: bool,
}

pub(super) fn root(arguments: RootArguments) -> Result<(), Failure> {
    let (authority, default) = match arguments.ca_cert_file.zip(arguments.ca_key_file) {
        Some((certificates, key)) => {
            let authority = Authority::load(&certificates, &key, now()).map_err(local)?;
            (authority, Destination::check(ROOT_FILE.into(), ROOT))
        }
        None => {
            let files = Files::in_directory(&arguments.data_dir);
            let authority = files.read_authority().map_err(local)?.ok_or_else(|| {
                let path = arguments.data_dir.display();
                let why = format!(
                    "{path} has no CA; set --data-dir to the directory of a member that has run with --secure"
                );
                Failure::new(Exit::DataDirectory, why)
            })?;
            // The server's own file is replaced even if it is damaged.
            (authority, Ok(Destination::File(files.root)))
        }
    };
    let destination = arguments
        .out
        .map_or(default, |out| Destination::check(out, ROOT))?;
    let text = authority.credentials(&Holder::root(), ROOT_LIFETIME, now());
    destination
        .write(&text.map_err(local)?, arguments.mode)
        .map(drop)
}

pub(super) fn create_ca(arguments: &CreateCaArguments) -> Result<(), Failure> {
    let CreateCaArguments {
        cert_file,
        key_file,
        if_missing,
    } = arguments;
    if *if_missing && cert_file.exists() && key_file.exists() {
        return Authority::load(cert_file, key_file, now())
            .map(drop)
            .map_err(local);
    }
    if let Some(existing) = [cert_file, key_file].into_iter().find(|path| path.exists()) {
        let why = format!(
            "{} exists; remove it, or choose other files with --cert-file and --key-file",
            existing.display()
        );
        return Err(usage(why));
    }
    let (certificate, key) = Authority::generate_pem(now()).map_err(local)?;
    files::write(key_file, key.as_bytes(), PRIVATE).map_err(local)?;
    // The same file may have been named twice.
    let written = if cert_file.exists() {
        files::write(cert_file, (key + &certificate).as_bytes(), PRIVATE)
    } else {
        files::write(cert_file, certificate.as_bytes(), PUBLIC)
    };
    if let Err(error) = written {
        let _ = std::fs::remove_file(key_file);
        return Err(local(error));
    }
    warn(format_args!(
        "wrote {} and {}",
        cert_file.display(),
        key_file.display()
    ));
    Ok(())
}
