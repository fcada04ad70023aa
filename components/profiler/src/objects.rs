//! The executable and its shared libraries: their unwind tables and the names of their functions.
//!
//! Reading these files blocks. Only the recording does so, on a blocking thread and never on a shard.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use framehop::{CacheNative, ExplicitModuleSectionInfo, Module, UnwinderNative};
use object::NativeEndian as Native;
use object::elf::{FileHeader64, STT_FUNC, SectionHeader64, Sym64};
use object::read::ReadCache;
use object::read::elf::{FileHeader as _, SectionHeader as _, SectionTable, Sym as _};

use crate::sampling::Sample;

const MAX_FRAMES: usize = 128;

/// Names have their generic arguments, which can be pages long.
const MAX_NAME_BYTES: usize = 300;

/// A longer symbol is shown without demangling.
const MAX_SYMBOL_BYTES: usize = 16 << 10;

type ElfReader<'file> = ReadCache<&'file File>;

/// Code that is mapped into the process.
struct Mapping {
    addresses: Range<u64>,
    /// Stands for the functions that have no symbol.
    name: String,
    /// With what is added to its addresses in memory. None: the file is gone, or the code is the kernel's.
    file: Option<(File, u64)>,
}

pub struct Objects {
    mappings: Vec<Mapping>,
    unwinder: UnwinderNative<Vec<u8>>,
    cache: CacheNative,
}

impl Objects {
    pub fn of_this_process() -> io::Result<Self> {
        let (mut mappings, mut unwinder) = (Vec::new(), UnwinderNative::new());
        let maps = std::fs::read("/proc/self/maps")?;
        for line in String::from_utf8_lossy(&maps).lines() {
            let Some((addresses, offset, path)) = executable_mapping(line) else {
                continue;
            };
            // That works also after an upgrade has replaced the executable.
            let is_own = addresses.contains(&(Self::of_this_process as *const () as u64));
            let file = File::open(if is_own { "/proc/self/exe" } else { path });
            let file = file.ok().filter(|_| path.starts_with('/'));
            let file = file.and_then(|file| {
                let (bias, tables) = unwind_tables(&file, addresses.start.wrapping_sub(offset))?;
                unwinder.add_module(Module::new(path.into(), addresses.clone(), bias, tables));
                Some((file, bias))
            });
            let name = path.rsplit('/').next().unwrap_or(path);
            mappings.push(Mapping {
                addresses,
                name: format!("[{}]", name.trim_matches(['[', ']'])),
                file,
            });
        }
        Ok(Self {
            mappings,
            unwinder,
            cache: CacheNative::new(),
        })
    }

    /// Returns an address in each function on the stack of a sample, the innermost first.
    pub fn unwind(&mut self, sample: &Sample) -> Vec<u64> {
        let mut read = |address| sample.read_stack(address).ok_or(());
        let (first, registers) = (sample.instruction, sample.registers);
        let mut frames = (self.unwinder).iter_frames(first, registers, &mut self.cache, &mut read);
        let addresses = std::iter::from_fn(|| Some(frames.next().ok()??.address_for_lookup()));
        // Without unwind tables, any word of the stack may be taken for an address. Only addresses of code are kept.
        let is_code =
            |address: &u64| (self.mappings.iter()).any(|one| one.addresses.contains(address));
        addresses.take_while(is_code).take(MAX_FRAMES).collect()
    }

    /// Returns the name of the function at each address.
    pub fn names(&self, addresses: impl Iterator<Item = u64>) -> BTreeMap<u64, String> {
        let mut names = BTreeMap::from_iter(addresses.map(|address| (address, String::new())));
        for mapping in &self.mappings {
            let mut own = names.range_mut(mapping.addresses.clone());
            own.by_ref()
                .for_each(|(_, name)| name.clone_from(&mapping.name));
            if let Some((file, bias)) = &mapping.file {
                // Libraries usually have only the first table.
                for tables in [(".dynsym", ".dynstr"), (".symtab", ".strtab")] {
                    name_functions(file, tables, *bias, &mut names);
                }
            }
        }
        names
    }
}

/// Returns the addresses, the offset in the file and the path from a line of `/proc/self/maps`, if the line is about code.
fn executable_mapping(line: &str) -> Option<(Range<u64>, u64, &str)> {
    let hex = |text| u64::from_str_radix(text, 16).ok();
    let mut fields = line.splitn(6, ' ');
    let (start, end) = fields.next()?.split_once('-')?;
    fields.next().filter(|modes| modes.contains('x'))?;
    let offset = hex(fields.next()?)?;
    let path = fields.nth(2).unwrap_or_default().trim_start();
    Some((hex(start)?..hex(end)?, offset, path))
}

/// The crate's `File` would also read the names of all symbols, which have 20 MB.
fn sections<'file>(
    reader: &'file ElfReader<'file>,
) -> Option<SectionTable<'file, FileHeader64<Native>, &'file ElfReader<'file>>> {
    let header = FileHeader64::<Native>::parse(reader).ok()?;
    header.sections(Native, reader).ok()
}

/// Names the addresses that lie in a function of a symbol table. None: the file has no such table.
fn name_functions(
    file: &File,
    (symbols, strings): (&str, &str),
    bias: u64,
    names: &mut BTreeMap<u64, String>,
) -> Option<()> {
    let reader = ReadCache::new(file);
    let sections = sections(&reader)?;
    let (_, symbols) = sections.section_by_name(Native, symbols.as_bytes())?;
    let (_, strings) = sections.section_by_name(Native, strings.as_bytes())?;
    let symbols: &[Sym64<Native>] = symbols.data_as_array(Native, &reader).ok()?;
    let mut buffer = vec![0; MAX_SYMBOL_BYTES];
    for function in symbols.iter().filter(|one| one.st_type() == STT_FUNC) {
        let start = function.st_value(Native).wrapping_add(bias);
        let addresses = start..start.saturating_add(function.st_size(Native));
        if names.range(addresses.clone()).next().is_none() {
            continue;
        }
        let offset = strings.sh_offset(Native) + u64::from(function.st_name(Native));
        let read = file.read_at(&mut buffer, offset).ok()?;
        let symbol = String::from_utf8_lossy(buffer[..read].split(|byte| *byte == 0).next()?);
        let mut demangled = format!("{:#}", rustc_demangle::demangle(&symbol));
        demangled.truncate(demangled.floor_char_boundary(MAX_NAME_BYTES));
        (names.range_mut(addresses)).for_each(|(_, name)| name.clone_from(&demangled));
    }
    Some(())
}

/// Returns the tables of a file, and what is added to its addresses in memory. `file_start`: where its first byte would be there.
fn unwind_tables(
    file: &File,
    file_start: u64,
) -> Option<(u64, ExplicitModuleSectionInfo<Vec<u8>>)> {
    let reader = ReadCache::new(file);
    let sections = sections(&reader)?;
    let section = |name: &str| -> Option<&SectionHeader64<Native>> {
        Some(sections.section_by_name(Native, name.as_bytes())?.1)
    };
    let addresses = |name| {
        let (start, bytes) = section(name).map(|one| (one.sh_addr(Native), one.sh_size(Native)))?;
        Some(start..start + bytes)
    };
    let data = |name| {
        let (offset, bytes) = section(name)?.file_range(Native)?;
        let mut data = vec![0; usize::try_from(bytes).ok()?];
        file.read_exact_at(&mut data, offset).ok().map(|()| data)
    };
    let text = section(".text")?;
    let bias = (file_start.wrapping_add(text.sh_offset(Native))).wrapping_sub(text.sh_addr(Native));
    let tables = ExplicitModuleSectionInfo {
        text_svma: addresses(".text"),
        got_svma: addresses(".got"),
        eh_frame_svma: addresses(".eh_frame"),
        eh_frame: data(".eh_frame"),
        eh_frame_hdr_svma: addresses(".eh_frame_hdr"),
        eh_frame_hdr: data(".eh_frame_hdr"),
        ..ExplicitModuleSectionInfo::default()
    };
    Some((bias, tables))
}
