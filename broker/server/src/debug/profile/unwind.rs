//! Walks a copied stack with the rules in `.eh_frame`.

use std::collections::HashMap;

use gimli::{
    AArch64, BaseAddresses, CfaRule, EhFrame, EhFrameHdr, NativeEndian, Register, RegisterRule, UnwindContext,
    UnwindSection as _, Vendor, X86_64,
};

use super::objects::Objects;

const FRAMES_MAX: usize = 128;
const IS_AARCH64: bool = cfg!(target_arch = "aarch64");
const STACK_POINTER: Register = if IS_AARCH64 { AArch64::SP } else { X86_64::RSP };
const FRAME_POINTER: Register = if IS_AARCH64 { AArch64::X29 } else { X86_64::RBP };
const RETURN_ADDRESS: Register = if IS_AARCH64 { AArch64::X30 } else { X86_64::RA };
/// AArch64 signs return addresses in the bits above these.
const ADDRESS_MASK: u64 = (1 << 48) - 1;

#[derive(Clone, Copy)]
pub(super) struct Registers {
    pub(super) address: u64,
    pub(super) stack_pointer: u64,
    pub(super) frame_pointer: u64,
    /// The link register of AArch64, in the innermost frame.
    pub(super) link: Option<u64>,
}

/// The location of the caller's registers at one instruction.
#[derive(Clone, Copy)]
struct Rule {
    /// The caller's stack pointer is this register plus `offset`.
    base: Register,
    offset: i64,
    /// The offsets of saved registers from the caller's stack pointer.
    return_address: Option<i64>,
    frame_pointer: Option<i64>,
}

pub(super) struct Unwinder<'a> {
    objects: &'a Objects,
    rules: HashMap<u64, Option<Rule>>,
}

impl<'a> Unwinder<'a> {
    pub(super) fn new(objects: &'a Objects) -> Self {
        Self { objects, rules: HashMap::new() }
    }

    /// An address in each frame, innermost first. `stack` begins at the sampled stack pointer.
    pub(super) fn addresses(&mut self, sampled: Registers, stack: &[u8]) -> Vec<u64> {
        let read = |address: u64| {
            let position = usize::try_from(address.checked_sub(sampled.stack_pointer)?).ok()?;
            Some(u64::from_ne_bytes(*stack.get(position..)?.first_chunk()?))
        };
        let frames = std::iter::successors(Some(sampled), |frame| self.caller(frame, read));
        frames.take(FRAMES_MAX).map(|frame| frame.address).collect()
    }

    fn caller(&mut self, frame: &Registers, read: impl Fn(u64) -> Option<u64>) -> Option<Registers> {
        let rule = (*self.rules.entry(frame.address).or_insert_with(|| find_rule(self.objects, frame.address)))?;
        let stack_pointer = match rule.base {
            STACK_POINTER => frame.stack_pointer.checked_add_signed(rule.offset)?,
            FRAME_POINTER => frame.frame_pointer.checked_add_signed(rule.offset)?,
            _ => return None,
        };
        let saved = |offset| read(stack_pointer.checked_add_signed(offset)?);
        // A return address follows its call, and may lie in the next function.
        let address = (rule.return_address.map_or(frame.link, saved)? & ADDRESS_MASK).checked_sub(1)?;
        // An epilogue may have restored the frame pointer already.
        let frame_pointer = rule.frame_pointer.and_then(saved).unwrap_or(frame.frame_pointer);
        // A value outside the code is data from the stack, which must not reach the profile.
        self.objects.find(address).map(|_| Registers { address, stack_pointer, frame_pointer, link: None })
    }
}

fn find_rule(objects: &Objects, address: u64) -> Option<Rule> {
    let (object, address) = objects.find(address)?;
    let (index, frames) = (object.eh_frame_hdr.as_ref()?, object.eh_frame.as_ref()?);
    let bases = BaseAddresses::default().set_eh_frame_hdr(index.address).set_eh_frame(frames.address);
    let index = EhFrameHdr::new(&index.bytes, NativeEndian).parse(&bases, 8).ok()?;
    let mut frames = EhFrame::new(&frames.bytes, NativeEndian);
    frames.set_vendor(if IS_AARCH64 { Vendor::AArch64 } else { Vendor::Default });
    let mut context = UnwindContext::new();
    let row = index
        .table()?
        .unwind_info_for_address(&frames, &bases, &mut context, address, EhFrame::cie_from_offset)
        .ok()?;
    let CfaRule::RegisterAndOffset { register: base, offset } = *row.cfa() else { return None };
    let saved = |register| match row.register(register) {
        Some(RegisterRule::Offset(offset)) => Some(offset),
        _ => None,
    };
    Some(Rule { base, offset, return_address: saved(RETURN_ADDRESS), frame_pointer: saved(FRAME_POINTER) })
}
