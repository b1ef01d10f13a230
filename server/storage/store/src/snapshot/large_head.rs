//! A head with a large catalog is written as several parts, which only the parser sees.

use prost::Message;
use quorate_proto::snapshot::Head;

use super::PIECE;

/// The parts to write.
pub(super) fn split(mut head: Head) -> Vec<Head> {
    let documents = std::mem::take(&mut head.catalog);
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for document in documents {
        if bytes >= PIECE {
            head.continues = true;
            parts.push(std::mem::take(&mut head));
            bytes = 0;
        }
        bytes += document.encoded_len();
        head.catalog.push(document);
    }
    parts.push(head);
    parts
}

/// The head so far, with its next part.
pub(super) fn join(mut head: Head, next: Head) -> Head {
    head.catalog.extend(next.catalog);
    head.continues = next.continues;
    head
}
