//! A transfer's table of contents. Format: `docs/internals/formats/segment-transfer.md`.

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;

use crate::codec::{CodecError, Reader, WriteExt as _, append_checksum, without_checksum};
use crate::log::FileKind;

/// Sent by a node of 0.4.0 that has yet to read its metadata.
const VERSION_WITHOUT_CHECKSUM: u16 = 1;
/// Ends with a checksum.
const VERSION_WITH_CHECKSUM: u16 = 2;
/// Base offset, kind, size.
const FILE_BYTES: usize = 8 + 1 + 8;

/// One file of a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransferFile {
    pub(super) base_offset: KafkaOffset,
    pub(super) kind: FileKind,
    pub size_bytes: u64,
}

/// Encodes the file list, then the log's state, which starts with its version.
pub(super) fn encode_contents<'a>(files: impl ExactSizeIterator<Item = &'a TransferFile>, state: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(6 + files.len() * FILE_BYTES + state.len());
    out.put_u16_le(VERSION_WITH_CHECKSUM);
    out.put_count(files.len());
    for file in files {
        out.put_i64_le(file.base_offset.0);
        out.put_u8(FileKind::ALL.iter().position(|kind| *kind == file.kind).unwrap_or(0) as u8);
        out.put_u64_le(file.size_bytes);
    }
    out.put_slice(state);
    append_checksum(out)
}

pub(super) fn decode_contents(bytes: Bytes) -> Result<(Vec<TransferFile>, Bytes), CodecError> {
    let mut reader = match Reader::new(bytes.clone()).u16("shipment version")? {
        VERSION_WITHOUT_CHECKSUM => Reader::new(bytes),
        VERSION_WITH_CHECKSUM => Reader::new(without_checksum(&bytes)?),
        found => return Err(CodecError::BadVersion { found, known: VERSION_WITH_CHECKSUM }),
    };
    reader.u16("shipment version")?;
    let count = reader.count(FILE_BYTES, "files")?;
    let files = (0..count).map(|_| decode_file(&mut reader)).collect::<Result<_, _>>()?;
    Ok((files, reader.rest()))
}

fn decode_file(reader: &mut Reader) -> Result<TransferFile, CodecError> {
    let base_offset = KafkaOffset(reader.i64("base offset")?);
    let kind = reader.u8("kind of file")?;
    let kind = FileKind::ALL
        .get(usize::from(kind))
        .copied()
        .ok_or(CodecError::BadValue { what: "kind of file", found: u64::from(kind) })?;
    Ok(TransferFile { base_offset, kind, size_bytes: reader.u64("file size")? })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn files() -> Vec<TransferFile> {
        vec![
            TransferFile { base_offset: KafkaOffset(0), kind: FileKind::Log, size_bytes: 4097 },
            TransferFile { base_offset: KafkaOffset(7), kind: FileKind::TransactionIndex, size_bytes: 34 },
        ]
    }

    /// Version 1 is version 2 without its checksum.
    fn version_1(state: &[u8]) -> Bytes {
        let mut bytes = without_checksum(&encode_contents(files().iter(), state)).unwrap().to_vec();
        *bytes.first_mut().unwrap() = 1;
        bytes.into()
    }

    #[test]
    fn golden_bytes() {
        let bytes = version_1(b"\x03\0state");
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
        assert_eq!(hex, expected.concat() + "03007374617465");
        assert_eq!(decode_contents(bytes).unwrap(), (files(), Bytes::from_static(b"\x03\0state")));
    }

    #[test]
    fn the_checksum_covers_every_byte_after_the_version() {
        let bytes = encode_contents(files().iter(), b"\x04\0state");
        assert_eq!(bytes.first_chunk(), Some(&[2, 0]));
        assert_eq!(decode_contents(bytes.clone()).unwrap(), (files(), Bytes::from_static(b"\x04\0state")));
        for at in 2..bytes.len() {
            let mut changed = bytes.to_vec();
            *changed.get_mut(at).unwrap() ^= 1;
            assert!(matches!(decode_contents(changed.into()), Err(CodecError::ChecksumMismatch { .. })), "byte {at}");
        }
    }

    #[test]
    fn truncated_or_invalid_contents_are_refused() {
        let bytes = version_1(b"");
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
