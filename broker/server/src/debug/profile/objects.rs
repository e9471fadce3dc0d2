//! The unwind tables and function names of the executable and its libraries.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use elf::abi::{PF_X, PT_LOAD, STT_FUNC};
use elf::endian::NativeEndian;

/// It stays readable after an upgrade has replaced the file.
const EXECUTABLE: &str = "/proc/self/exe";

trait ReadSeek: Read + Seek {}
impl<T: Read + Seek> ReadSeek for T {}
type Elf = elf::ElfStream<NativeEndian, Box<dyn ReadSeek>>;

pub(super) struct Objects(Vec<Object>);

/// One mapping of code. It has no tables if its file is unreadable.
#[derive(Default)]
pub(super) struct Object {
    name: String,
    is_executable: bool,
    mapped: Range<u64>,
    /// The address of the mapping's start in the file's tables.
    linked_start: u64,
    pub(super) eh_frame: Option<Section>,
    pub(super) eh_frame_hdr: Option<Section>,
    /// The addresses of each function and its position in `names`, sorted.
    functions: Vec<(Range<u64>, usize)>,
    names: Vec<u8>,
}

pub(super) struct Section {
    pub(super) address: u64,
    pub(super) bytes: Vec<u8>,
}

impl Objects {
    pub(super) fn load() -> io::Result<Self> {
        let (maps, executable) = (fs::read_to_string("/proc/self/maps")?, fs::read_link(EXECUTABLE)?);
        Ok(Self(maps.lines().filter_map(|line| Object::load(line, &executable)).collect()))
    }

    /// The object at an address of the process, and the same address in the object's tables.
    pub(super) fn find(&self, address: u64) -> Option<(&Object, u64)> {
        let object = self.0.iter().find(|object| object.mapped.contains(&address))?;
        Some((object, (address - object.mapped.start).wrapping_add(object.linked_start)))
    }

    /// The function at an address. A stripped executable yields an address for `addr2line`.
    pub(super) fn name(&self, address: u64) -> String {
        let Some((object, address)) = self.find(address) else { return "[unknown]".to_owned() };
        match object.symbol(address) {
            Some(symbol) => format!("{:#}", rustc_demangle::demangle(symbol)),
            None if object.is_executable => format!("{}+{address:#x}", object.name),
            None => format!("[{}]", object.name),
        }
    }
}

impl Object {
    /// `line` is from `/proc/self/maps`: addresses, permissions, file offset, device, inode and path.
    fn load(line: &str, executable: &Path) -> Option<Self> {
        let [addresses, "r-xp", offset, _, _, path] = *line.splitn(6, ' ').collect::<Vec<_>>() else { return None };
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let ((start, end), path) = (addresses.split_once('-')?, path.trim());
        let mut object = Self {
            name: path.rsplit('/').next()?.trim_matches(['[', ']']).to_owned(),
            is_executable: Path::new(path) == executable,
            mapped: hex(start)?..hex(end)?,
            ..Self::default()
        };
        if let Some(mut elf) = object.open(path).ok().and_then(|source| Elf::open_stream(source).ok()) {
            object.read_tables(&mut elf, hex(offset)?);
        }
        Some(object)
    }

    fn open(&self, path: &str) -> io::Result<Box<dyn ReadSeek>> {
        if path != "[vdso]" {
            return Ok(Box::new(File::open(if self.is_executable { EXECUTABLE } else { path })?));
        }
        let mut image = vec![0; (self.mapped.end - self.mapped.start) as usize];
        File::open("/proc/self/mem")?.read_exact_at(&mut image, self.mapped.start)?;
        Ok(Box::new(Cursor::new(image)))
    }

    fn read_tables(&mut self, elf: &mut Elf, file_offset: u64) -> Option<()> {
        let mut code = elf.segments().iter().filter(|segment| segment.p_type == PT_LOAD && segment.p_flags & PF_X != 0);
        let segment = code.find(|segment| file_offset < segment.p_offset.saturating_add(segment.p_filesz))?;
        self.linked_start = segment.p_vaddr.wrapping_sub(segment.p_offset).wrapping_add(file_offset);
        (self.eh_frame, self.eh_frame_hdr) = (section(elf, ".eh_frame"), section(elf, ".eh_frame_hdr"));
        let (names, symbols) = match section(elf, ".strtab") {
            Some(names) => (names, elf.symbol_table()),
            None => (section(elf, ".dynstr")?, elf.dynamic_symbol_table()),
        };
        self.names = names.bytes;
        for symbol in symbols.ok()??.0.iter().filter(|symbol| symbol.st_symtype() == STT_FUNC && symbol.st_size > 0) {
            self.functions
                .push((symbol.st_value..symbol.st_value.saturating_add(symbol.st_size), symbol.st_name as usize));
        }
        self.functions.sort_unstable_by_key(|(addresses, _)| addresses.start);
        Some(())
    }

    fn symbol(&self, address: u64) -> Option<&str> {
        let next = self.functions.partition_point(|(addresses, _)| addresses.start <= address);
        let (_, position) =
            self.functions.get(next.checked_sub(1)?).filter(|(addresses, _)| addresses.contains(&address))?;
        CStr::from_bytes_until_nul(self.names.get(*position..)?).ok()?.to_str().ok()
    }
}

fn section(elf: &mut Elf, name: &str) -> Option<Section> {
    let header = *elf.section_header_by_name(name).ok()??;
    Some(Section { address: header.sh_addr, bytes: elf.section_data(&header).ok()?.0.to_vec() })
}
