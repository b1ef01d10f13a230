//! Reads and writes zip files of texts.

use std::io::{Read as _, Write as _};

use quorate_mapping::nacos::config::export::{File, MAX_ITEMS};
use rawzip::path::EntryPath;
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveWriter};

/// Maximum total size of the files in an archive.
pub(super) const MAX_BYTES: usize = 64 << 20;

pub(super) fn read(zip: &[u8]) -> Result<Vec<File>, Box<dyn std::error::Error>> {
    let archive = ZipArchive::from_slice(zip)?;
    let (mut entries, mut files, mut room) = (archive.entries(), Vec::new(), MAX_BYTES);
    while let Some(entry) = entries.next_entry()? {
        // The library's normalization takes all up to a colon for a drive, but names in Nacos have colons.
        let given = str::from_utf8(entry.file_path().as_bytes())
            .map_err(|_| "a file's name is not UTF-8")?;
        let parts = given
            .split(['/', '\\'])
            .filter(|part| !["", "."].contains(part));
        let path = Vec::from_iter(parts).join("/");
        if given.ends_with(['/', '\\'])
            || path.starts_with("__MACOSX/")
            || path.ends_with(".DS_Store")
        {
            continue;
        }
        let local = archive.get_entry(entry.wayfinder())?;
        let data: Box<dyn std::io::Read> = match entry.compression_method() {
            CompressionMethod::STORE => Box::new(local.data()),
            _ => Box::new(flate2::bufread::DeflateDecoder::new(local.data())),
        };
        let mut content = Vec::new();
        local
            .verifying_reader(data)
            .take(room as u64 + 1)
            .read_to_end(&mut content)?;
        let too_large = || {
            format!(
                "it has more than {} MiB or {} files",
                MAX_BYTES >> 20,
                MAX_ITEMS
            )
        };
        room = room
            .checked_sub(content.len())
            .filter(|_| files.len() <= MAX_ITEMS)
            .ok_or_else(too_large)?;
        let content =
            String::from_utf8(content).map_err(|_| format!("{path:.200} is not UTF-8 text"))?;
        files.push((path, content));
    }
    Ok(files)
}

pub(super) fn write(files: Vec<File>) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    let mut zip = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut zip);
    for (path, content) in files {
        let path = match path.contains(':') {
            true => EntryPath::verbatim(path.into_bytes()),
            false => EntryPath::conformant(path),
        };
        let (mut entry, config) = archive
            .new_file(path)
            .compression_method(CompressionMethod::DEFLATE)
            .start()?;
        let mut writer = config.wrap(flate2::write::DeflateEncoder::new(
            &mut entry,
            flate2::Compression::fast(),
        ));
        writer.write_all(content.as_bytes())?;
        let (encoder, descriptor) = writer.finish()?;
        encoder.finish()?;
        entry.finish(descriptor)?;
    }
    archive.finish()?;
    Ok(zip)
}
