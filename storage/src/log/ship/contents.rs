//! A shipment's table of contents. Format: `docs/formats/shipment.md`.

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;

use crate::codec::{CodecError, Reader, WriteExt as _};
use crate::log::FileKind;

const VERSION: u16 = 1;
/// Base offset, kind, size.
const FILE_BYTES: usize = 8 + 1 + 8;

/// One file of a shipment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShippedFile {
    pub(super) base_offset: KafkaOffset,
    pub(super) kind: FileKind,
    pub size_bytes: u64,
}

/// Encodes the file list, then the log's state in checkpoint format.
pub(super) fn encode_contents<'a>(files: impl ExactSizeIterator<Item = &'a ShippedFile>, state: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(6 + files.len() * FILE_BYTES + state.len());
    out.put_u16_le(VERSION);
    out.put_count(files.len());
    for file in files {
        out.put_i64_le(file.base_offset.0);
        out.put_u8(FileKind::ALL.iter().position(|kind| *kind == file.kind).unwrap_or(0) as u8);
        out.put_u64_le(file.size_bytes);
    }
    out.put_slice(state);
    out.freeze()
}

pub(super) fn decode_contents(bytes: Bytes) -> Result<(Vec<ShippedFile>, Bytes), CodecError> {
    let mut reader = Reader::new(bytes);
    let found = reader.u16("shipment version")?;
    if found != VERSION {
        return Err(CodecError::BadVersion { found, known: VERSION });
    }
    let count = reader.count(FILE_BYTES, "files")?;
    let files = (0..count).map(|_| decode_file(&mut reader)).collect::<Result<_, _>>()?;
    Ok((files, reader.rest()))
}

fn decode_file(reader: &mut Reader) -> Result<ShippedFile, CodecError> {
    let base_offset = KafkaOffset(reader.i64("base offset")?);
    let kind = reader.u8("kind of file")?;
    let kind = FileKind::ALL
        .get(usize::from(kind))
        .copied()
        .ok_or(CodecError::BadValue { what: "kind of file", found: u64::from(kind) })?;
    Ok(ShippedFile { base_offset, kind, size_bytes: reader.u64("file size")? })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn files() -> Vec<ShippedFile> {
        vec![
            ShippedFile { base_offset: KafkaOffset(0), kind: FileKind::Log, size_bytes: 4097 },
            ShippedFile { base_offset: KafkaOffset(7), kind: FileKind::TransactionIndex, size_bytes: 34 },
        ]
    }

    #[test]
    fn golden_bytes() {
        let bytes = encode_contents(files().iter(), b"state");
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = [
            "0100",
            "02000000",
            "0000000000000000",
            "00",
            "0110000000000000",
            "0700000000000000",
            "03",
            "2200000000000000",
        ];
        assert_eq!(hex, expected.concat() + "7374617465");
        assert_eq!(decode_contents(bytes).unwrap(), (files(), Bytes::from_static(b"state")));
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let bytes = encode_contents(files().iter(), b"");
        for len in 0..bytes.len() {
            assert!(decode_contents(bytes.slice(..len)).is_err(), "cut at {len}");
        }
        for (at, bad) in [(0, 9), (14, 4), (5, 1)] {
            let mut bytes = bytes.to_vec();
            *bytes.get_mut(at).unwrap() = bad;
            assert!(decode_contents(bytes.into()).is_err(), "{bad} at {at}");
        }
    }
}
