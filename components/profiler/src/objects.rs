//! The executable and its shared libraries: their unwind tables and the names of their functions.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;

use framehop::{CacheNative, ExplicitModuleSectionInfo, Module, UnwinderNative};
use object::read::ReadCache;
use object::{Object as _, ObjectSection as _, ObjectSymbol as _, SymbolKind};

use crate::sampling::Sample;

const MAX_FRAMES: usize = 128;

/// Names have their generic arguments, which can be pages long.
const MAX_NAME_BYTES: usize = 300;

type Elf<'file> =
    object::read::elf::ElfFile64<'file, object::NativeEndian, &'file ReadCache<&'file File>>;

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
        // Without unwind tables, any word of the stack may be taken for an address. Only those of code may leave the process.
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
            let Some((file, bias)) = &mapping.file else {
                continue;
            };
            let file = ReadCache::new(file);
            let Ok(elf) = Elf::parse(&file) else {
                continue;
            };
            let symbols = elf.dynamic_symbols().chain(elf.symbols());
            for function in symbols.filter(|symbol| symbol.kind() == SymbolKind::Text) {
                let start = function.address().wrapping_add(*bias);
                let mut within = names
                    .range_mut(start..start.saturating_add(function.size()))
                    .peekable();
                if within.peek().is_some()
                    && let Ok(symbol) = function.name()
                {
                    let mut demangled = format!("{:#}", rustc_demangle::demangle(symbol));
                    demangled.truncate(demangled.floor_char_boundary(MAX_NAME_BYTES));
                    within.for_each(|(_, name)| name.clone_from(&demangled));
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

/// Returns the tables of a file, and what is added to its addresses in memory. `file_start`: where its first byte would be there.
fn unwind_tables(
    file: &File,
    file_start: u64,
) -> Option<(u64, ExplicitModuleSectionInfo<Vec<u8>>)> {
    let file = ReadCache::new(file);
    let elf = Elf::parse(&file).ok()?;
    let section = |name| elf.section_by_name(name);
    let addresses = |name| section(name).map(|one| one.address()..one.address() + one.size());
    let data = |name| Some(section(name)?.data().ok()?.to_vec());
    let text = section(".text")?;
    let bias = (file_start.wrapping_add(text.file_range()?.0)).wrapping_sub(text.address());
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
