//! Nacos's zip files: an entry `GROUP/DATA_ID` for each configuration of a namespace, and their types in `.metadata.yml`.

use std::collections::{BTreeMap, HashMap};
use std::io::{Read as _, Write as _};

use quorate_types::Error;
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveWriter};
use serde_json::{Value, json};

use crate::invalid;

const METADATA: &str = ".metadata.yml";
/// Of all contents together.
pub(crate) const MAX_BYTES: usize = 64 << 20;
const MAX_ENTRIES: usize = 10_001;

pub(crate) struct Item {
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// May be empty.
    pub(crate) kind: String,
    pub(crate) content: String,
}

pub(crate) fn read(zip: &[u8]) -> Result<Vec<Item>, Error> {
    let mut files =
        files(zip).map_err(|why| invalid(format!("cannot read the zip file: {why}")))?;
    let metadata = files
        .remove(METADATA)
        .and_then(|text| quorate_documents::foreign::yaml_value(&text))
        .unwrap_or_default();
    let listed = metadata["metadata"].as_array().into_iter().flatten();
    let kinds = HashMap::<_, _>::from_iter(listed.filter_map(|one| {
        Some((
            (one["group"].as_str()?, one["dataId"].as_str()?),
            one["type"].as_str()?,
        ))
    }));
    // The older form has `.meta.yml`, without types.
    let files = files.into_iter().filter(|(path, _)| path != ".meta.yml");
    let item = |(path, content): (String, String)| {
        let parts = path
            .split_once('/')
            .filter(|(_, data_id)| !data_id.contains('/'));
        let (group, data_id) = parts.ok_or_else(|| {
            invalid(format!(
                "the zip file's entry {path:.200} is not named GROUP/DATA_ID"
            ))
        })?;
        let kind = kinds.get(&(group, data_id)).copied().unwrap_or_default();
        Ok(Item {
            group: group.to_owned(),
            data_id: data_id.to_owned(),
            kind: kind.to_owned(),
            content,
        })
    };
    files.map(item).collect()
}

fn files(zip: &[u8]) -> Result<BTreeMap<String, String>, Box<dyn std::error::Error>> {
    let archive = ZipArchive::from_slice(zip)?;
    let (mut entries, mut files, mut room) = (archive.entries(), BTreeMap::new(), MAX_BYTES);
    while let Some(entry) = entries.next_entry()? {
        let path = entry.file_path().try_normalize()?.as_ref().to_owned();
        if entry.is_dir() || path.starts_with("__MACOSX/") || path.ends_with(".DS_Store") {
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
                MAX_ENTRIES - 1
            )
        };
        room = room
            .checked_sub(content.len())
            .filter(|_| files.len() < MAX_ENTRIES)
            .ok_or_else(too_large)?;
        let content =
            String::from_utf8(content).map_err(|_| format!("{path:.200} is not UTF-8 text"))?;
        files.insert(path, content);
    }
    Ok(files)
}

pub(crate) fn write(items: &[Item]) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    let line = |one: &Item| {
        let [data_id, group, kind]: [Value; 3] =
            [&one.data_id, &one.group, &one.kind].map(|text| json!(text));
        format!("- dataId: {data_id}\n  group: {group}\n  type: {kind}\n")
    };
    let metadata = format!("metadata:\n{}", String::from_iter(items.iter().map(line)));
    let files = items
        .iter()
        .map(|one| (format!("{}/{}", one.group, one.data_id), &one.content));
    let mut zip = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut zip);
    for (path, content) in files.chain([(METADATA.to_owned(), &metadata)]) {
        let (mut entry, config) = archive
            .new_file(&path)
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
