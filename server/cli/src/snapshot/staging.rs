//! `quorate snapshot restore --staging`: the new credentials of a copy.
//!
//! Members restore separately and must get the same state, so everything derives from the snapshot and the flags. Only a
//! member that is alone generates its CA.

use std::path::PathBuf;

use clap::Args;
use quorate_proto::log::Document;
use quorate_server_base::authority::{Authority, hex, now, records, sha256};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_catalog::{Catalog, staging};
use quorate_server_config::AuthOptions;

use crate::usage;
use crate::user::password_in;

/// bcrypt ignores the rest.
const MAX_PASSWORD_BYTES: usize = 72;

#[derive(Args, Clone, Debug, Default)]
pub(super) struct StagingFlags {
    /// Make a copy that is safe beside the original: with a new identity and CA, and without the original's passwords,
    /// links, edge nodes, standbys and probes. Must be the same on every member, as must its CA and root password
    #[arg(long, conflicts_with = "standby")]
    pub(super) staging: bool,
    /// CA of the staging copy, from 'quorate cert create-ca'. Needed for several members of a secure cluster [default: a
    /// new one]
    #[arg(long, value_name = "FILE", hide_short_help = true, requires_all = ["staging", "ca_key_file"])]
    ca_cert_file: Option<PathBuf>,
    /// Private key of --ca-cert-file
    #[arg(
        long,
        value_name = "FILE",
        hide_short_help = true,
        requires = "ca_cert_file"
    )]
    ca_key_file: Option<PathBuf>,
    /// File with root's password in the staging copy. Needed if the cluster has authentication but no CA of its own
    #[arg(
        long,
        value_name = "FILE",
        hide_short_help = true,
        requires = "staging"
    )]
    root_password_file: Option<PathBuf>,
}

pub(super) struct Staged {
    /// Differs between members that were given different credentials.
    pub(super) digest: String,
    pub(super) turned_off: Vec<String>,
}

impl StagingFlags {
    /// Replaces a snapshot's documents with those of the copy. After a failure there are none.
    pub(super) fn apply(
        &self,
        documents: &mut Vec<Document>,
        is_alone: bool,
    ) -> Result<Staged, Failure> {
        let mut original = Catalog::default();
        let all = documents.drain(..).map(|one| (one.name, Some(one.content)));
        original.copy(all.collect()).map_err(|name| {
            let why = format!("the snapshot's record {name:?} is damaged; use another snapshot");
            Failure::new(Exit::Storage, why)
        })?;
        let authority = self.authority(&original, is_alone)?;
        if original.auth().is_enabled() && authority.is_none() && self.root_password_file.is_none()
        {
            return Err(usage(
                "the snapshot has authentication on, and a staging copy keeps no password; give root a new one with \
                 --root-password-file",
            ));
        }
        let authority = authority.map_or_else(Vec::new, |new| {
            records::set_authority(&Catalog::default(), new).put
        });
        // One way: the copy's key does not lead to the original's.
        let old_key = original.auth().token_key().unwrap_or_default();
        let token_key = sha256(&[b"Quorate staging key\0", old_key, &digest(&authority)].concat());
        let (copied, turned_off) =
            staging::copy(&original, &token_key, &self.root_hash(&token_key)?);
        documents.extend(copied.into_iter().chain(authority));
        Ok(Staged {
            digest: hex(&digest(documents)),
            turned_off,
        })
    }

    fn authority(&self, original: &Catalog, is_alone: bool) -> Result<Option<Authority>, Failure> {
        let old = records::authority(original);
        if let (Some(certificate), Some(key)) = (&self.ca_cert_file, &self.ca_key_file) {
            let new = Authority::load(certificate, key, now()).map_err(usage)?;
            if new.pins().len() > 1 || old.is_some_and(|old| old.overlaps(&new)) {
                return Err(usage(
                    "--ca-cert-file must hold one CA, which is not the original's; create it with 'quorate cert create-ca'",
                ));
            }
            return Ok(Some(new.detached_from_files()));
        }
        match old {
            None => Ok(None),
            Some(_) if is_alone => Authority::generate(now()).map(Some).map_err(usage),
            Some(_) => Err(usage(
                "the members of a secure staging copy need one new CA; create it with 'quorate cert create-ca', and give \
                 it to each restore with --ca-cert-file and --ca-key-file",
            )),
        }
    }

    /// Empty without a password.
    fn root_hash(&self, token_key: &[u8]) -> Result<String, Failure> {
        let Some(path) = &self.root_password_file else {
            return Ok(String::new());
        };
        let invalid = |why: &str| usage(format!("--root-password-file {}: {why}", path.display()));
        let password = password_in(path).map_err(|why| invalid(&why))?;
        if !(1..=MAX_PASSWORD_BYTES).contains(&password.len()) {
            return Err(invalid("the password must have 1 to 72 bytes"));
        }
        let salt = sha256(&[b"Quorate staging salt\0", token_key].concat());
        let cost = AuthOptions::default().bcrypt_cost;
        let hash = bcrypt::hash_with_salt(password, cost, std::array::from_fn(|at| salt[at]));
        Ok(hash
            .map_err(usage)?
            .format_for_version(bcrypt::Version::TwoA))
    }
}

fn digest(documents: &[Document]) -> Vec<u8> {
    sha256(&Vec::from_iter(
        documents.iter().flat_map(|one| sha256(&one.content)),
    ))
}
