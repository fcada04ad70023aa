//! Sections come back as they were written, or not at all.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use fastrand::Rng;
use vivace_block::BlockMeta;
use vivace_columns::{Chunk, Room};
use vivace_pause::{Pause, never};
use vivace_sidecar::limits::{INLINE_BYTES, OBJECT_BYTES, PAGE_BYTES};
use vivace_sidecar::{
    ChunkAt, Directory, Failure, Kind, SectionBuilder, SectionId, Sections, build,
};
use vivace_testkit::{fuzz_iterations, fuzz_seed};

use crate::support::{Block, mutated, now};

/// Emits sections from a chunk, and from `finish`. True: inline.
#[derive(Clone, Default)]
struct Given([Vec<(SectionId, Vec<u8>, bool)>; 2]);

impl Given {
    fn random(lengths: &[usize], random: &mut Rng) -> Self {
        let mut given = Self::default();
        for (index, &length) in (0..).zip(lengths) {
            let mut bytes = vec![0; length];
            random.fill(&mut bytes);
            let id = SectionId::new(Kind(random.u16(90..93)), random.u16(..2), index);
            given.0[usize::from(index % 2 == 1)].push((id, bytes, random.bool()));
        }
        given
    }

    fn emit(&mut self, when: usize, out: &mut Sections) {
        for (id, bytes, is_inline) in self.0[when].drain(..) {
            match is_inline {
                true => out.push_inline(id, &bytes),
                false => out.push(id, &bytes),
            }
        }
    }
}

impl SectionBuilder for Given {
    async fn chunk(
        &mut self,
        _: &ChunkAt,
        _: &mut dyn Chunk,
        out: &mut Sections,
        _: Pause,
    ) -> Result<(), Failure> {
        self.emit(0, out);
        Ok(())
    }

    async fn finish(mut self, out: &mut Sections, _: Pause) {
        self.emit(1, out);
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

#[test]
fn any_range_of_any_section_comes_back() {
    let (block, random) = (Block::of_tempo("vParquet5"), &mut Rng::with_seed(1));
    let page = PAGE_BYTES as usize;
    for (lengths, objects) in [
        (&[][..], 1),
        (&[0, 1, page - 1, page, page + 1, 3 * page], 1),
        (&[10, INLINE_BYTES, 0, 5000], 2),
        (&[OBJECT_BYTES, 100], 2),
        (&[OBJECT_BYTES, INLINE_BYTES, 7, 7], 3),
    ] {
        let given = Given::random(lengths, random);
        let sidecar = block.sidecar(given.clone());
        assert_eq!(sidecar.objects.len(), objects, "{lengths:?}");
        assert_eq!(sidecar.directory.entries().len(), lengths.len());
        assert!(sidecar.directory.inline().len() <= INLINE_BYTES);
        for (id, bytes, _) in given.0.iter().flatten() {
            assert!(sidecar.section(*id).unwrap() == bytes);
            let entry = sidecar.directory.entry(*id).unwrap();
            let of_kind = sidecar.directory.entries_of(id.kind, id.version);
            assert!(of_kind.contains(entry));
            assert!(of_kind.iter().all(|one| one.id.kind == id.kind));
            assert_eq!(entry.aligned(&(0..entry.length + 1)), None);
            for _ in 0..20 {
                let start = random.u64(..=entry.length);
                let end = random.u64(start..=entry.length.min(start + 5000));
                let aligned = entry.aligned(&(start..end)).unwrap();
                assert!(aligned.start <= start && end <= aligned.end);
                let stored = entry.stored(&aligned);
                let object = sidecar.object(entry.object);
                let stored = &object[stored.start as usize..stored.end as usize];
                let expected = &bytes[aligned.start as usize..aligned.end as usize];
                assert!(entry.verified(&aligned, stored).unwrap() == expected);
            }
        }
    }
}

#[test]
fn a_sidecar_of_another_block_is_rejected() {
    let block = Block::of_tempo("vParquet5");
    let head = &block.sidecar(Given::default()).objects[0].1;
    let changes: [fn(&mut BlockMeta); 4] = [
        |meta| meta.block_id = uuid::Uuid::nil(),
        |meta| meta.size += 1,
        |meta| meta.total_objects += 1,
        |meta| meta.footer_size += 1,
    ];
    for change in changes {
        let mut meta = block.meta.clone();
        change(&mut meta);
        let error = Directory::parse(head, &meta).unwrap_err();
        assert_eq!(error.to_string(), "sidecar belongs to another block");
    }
}

#[test]
fn pages_of_another_attempt_or_position_are_rejected() {
    let block = Block::of_tempo("vParquet5");
    let first = Given::random(&[INLINE_BYTES], &mut Rng::with_seed(2));
    let mut second = first.clone();
    // Only the last page differs.
    *second.0[0][0].1.last_mut().unwrap() ^= 1;
    let (first, second) = (block.sidecar(first), block.sidecar(second));
    let (entry, page) = (&first.directory.entries()[0], 0..PAGE_BYTES);
    let stored = ..entry.stored(&page).end as usize;
    assert!(entry.verified(&page, &first.object(1)[stored]).is_ok());
    assert!(entry.verified(&page, &second.object(1)[stored]).is_err());
    let next = PAGE_BYTES..2 * PAGE_BYTES;
    assert!(entry.verified(&next, &first.object(1)[stored]).is_err());
}

#[test]
fn damage_never_changes_a_section() {
    let (block, random) = (
        Block::of_tempo("vParquet5"),
        &mut Rng::with_seed(fuzz_seed(3)),
    );
    let sidecar = block.sidecar(Given::random(&[10, 0, 300, 2100], random));
    let (head, mut rejected) = (&sidecar.objects[0].1, 0);
    let directory_bytes = head.len() - sidecar.directory.inline().len();
    for _ in 0..fuzz_iterations(5000) {
        let mut bytes = mutated(head, random);
        // With a valid checksum, so that the entries are parsed.
        let is_forged = random.bool();
        if is_forged {
            bytes = mutated(&head[..directory_bytes - 8], random);
            bytes.extend(xxhash_rust::xxh64::xxh64(&bytes, 0).to_le_bytes());
            bytes.extend(sidecar.directory.inline());
        }
        let Ok(Some(directory)) = Directory::parse(&bytes, &block.meta) else {
            rejected += 1;
            continue;
        };
        for entry in directory.entries() {
            let section = Directory::section(entry, directory.inline()).ok();
            assert!(is_forged || section.is_none() || section == sidecar.section(entry.id));
        }
    }
    assert!(rejected > 0);
}

/// Has so many bytes left.
struct Budget(Cell<usize>);

impl Room for Budget {
    fn take(&self, bytes: usize) -> bool {
        let left = self.0.get().checked_sub(bytes);
        left.map(|left| self.0.set(left)).is_some()
    }

    fn give_back(&self, bytes: usize) {
        self.0.update(|left| left + bytes);
    }
}

#[test]
fn a_failed_build_writes_no_directory_and_all_memory_is_given_back() {
    let mut block = Block::of_tempo("vParquet5");
    let run = |block: &Block, bytes: usize| {
        let (mut objects, budget) = (Vec::<(u32, Bytes)>::new(), Rc::new(Budget(bytes.into())));
        let pause = never;
        let built = now(build(
            &block.meta,
            &block.data,
            &mut objects,
            Default::default(),
            budget.clone(),
            pause,
        ));
        assert_eq!(budget.0.get(), bytes);
        assert_eq!(built.is_ok(), objects.iter().any(|object| object.0 == 0));
        built.is_ok()
    };
    assert!(run(&block, 64 << 20));
    assert!(!run(&block, 10_000));
    let mut data = block.data.to_vec();
    let half = data.len() / 2;
    data[4..half].fill(0xff);
    block.data = data.into();
    assert!(!run(&block, 64 << 20));
}
