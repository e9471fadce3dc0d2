//! A message on a decoder's socket: the lengths of its parts, and then the parts.
//!
//! A job has four parts: its name, the schemas that the decoder lacks, its fields and its bytes. A reply has two: the
//! output, and the place of a panic. One of those is empty.

use std::io::{self, IoSlice, Read, Write};

use serde::Serialize;

const BYTES_MAX: usize = 1 << 30;

pub(crate) fn encoded(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("jobs and outputs are plain data")
}

pub(crate) fn write<const N: usize>(to: &mut impl Write, parts: [&[u8]; N]) -> io::Result<()> {
    let lengths = parts.map(|part| part.len().to_ne_bytes());
    let mut slices: Vec<_> = [lengths.as_flattened()].into_iter().chain(parts).map(IoSlice::new).collect();
    let mut unwritten = slices.as_mut_slice();
    while !unwritten.is_empty() {
        let written = to.write_vectored(unwritten)?;
        IoSlice::advance_slices(&mut unwritten, written);
    }
    Ok(())
}

/// The buffer keeps its size, so that the next message need not clear it.
pub(crate) fn read<'a, const N: usize>(from: &mut impl Read, buffer: &'a mut Vec<u8>) -> io::Result<[&'a [u8]; N]> {
    let mut lengths = [[0; size_of::<usize>()]; N];
    from.read_exact(lengths.as_flattened_mut())?;
    let lengths = lengths.map(usize::from_ne_bytes);
    let total = lengths.into_iter().fold(0, usize::saturating_add);
    if total > BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }

    if buffer.len() < total {
        *buffer = vec![0; total];
    }
    from.read_exact(buffer.split_at_mut(total).0)?;
    let mut rest = buffer.as_slice();
    Ok(lengths.map(|length| rest.split_off(..length).unwrap_or_default()))
}
