//! Blocks and sidecars in memory.

use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use uuid::Uuid;
use vivace_block::{BlockMeta, Format};
use vivace_block_writer::{Options, write_block};
use vivace_columns::OwnLimit;
use vivace_model::SpanBatch;
use vivace_pause::never;
use vivace_sidecar::{Decode, Directory, SectionBuilder, SectionId, build_with};

/// Runs a future that never waits.
pub fn now<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("nothing waits"),
    }
}

pub struct Block {
    pub meta: BlockMeta,
    pub data: Bytes,
}

impl Block {
    pub fn write(batches: &[SpanBatch], format: Format, row_group_bytes: u64) -> Self {
        let options = Options {
            row_group_bytes,
            ..Options::new(format, "tenant", Uuid::from_u128(1))
        };
        let mut file = BytesMut::new();
        let built = now(write_block(batches, &options, &mut file, never));
        Self {
            meta: built.unwrap().meta,
            data: file.freeze(),
        }
    }

    /// The block that Tempo wrote in a format.
    pub fn of_tempo(format: &str) -> Self {
        let tenant = format!("blocks/{format}/single-tenant");
        let blocks = std::fs::read_dir(vivace_test_data::conformance().join(tenant)).unwrap();
        let mut folders = blocks.map(|entry| entry.unwrap().path());
        let folder = folders.find(|path| path.is_dir()).unwrap();
        let read = |name| std::fs::read(folder.join(name)).unwrap();
        Self {
            meta: BlockMeta::from_json(&read("meta.json")).unwrap(),
            data: read("data.parquet").into(),
        }
    }

    pub fn sidecar(&self, builder: impl SectionBuilder) -> Sidecar {
        let (mut objects, room, pause) = (Vec::new(), Rc::new(OwnLimit), never);
        let built = build_with(builder, &self.meta, &self.data, &mut objects, room, pause);
        now(built).unwrap();
        Sidecar::parse(objects, &self.meta)
    }
}

pub struct Sidecar {
    /// In the order in which they were written.
    pub objects: Vec<(u32, Bytes)>,
    pub directory: Directory,
}

impl Sidecar {
    pub fn parse(objects: Vec<(u32, Bytes)>, meta: &BlockMeta) -> Self {
        let (0, head) = objects.last().unwrap() else {
            panic!("sidecar-0 is not written last");
        };
        let directory = Directory::parse(head, meta).unwrap().unwrap();
        Self { objects, directory }
    }

    /// What the offsets of sections count from.
    pub fn object(&self, number: u32) -> &Bytes {
        match number {
            0 => self.directory.inline(),
            _ => &self.objects.iter().find(|one| one.0 == number).unwrap().1,
        }
    }

    pub fn section(&self, id: SectionId) -> Option<Bytes> {
        let entry = self.directory.entry(id)?;
        Some(Directory::section(entry, self.object(entry.object)).unwrap())
    }

    pub fn decoded<T: Decode>(&self, id: SectionId) -> Option<T> {
        Some(T::decode(self.section(id)?).unwrap())
    }
}

/// Truncates, extends or changes a few bytes. The result differs from the input.
pub fn mutated(bytes: &[u8], random: &mut fastrand::Rng) -> Vec<u8> {
    let mut changed = bytes.to_vec();
    while changed == bytes {
        match random.u8(..8) {
            0 => changed.truncate(random.usize(..=bytes.len())),
            1 => changed.insert(random.usize(..=bytes.len()), random.u8(..)),
            _ if bytes.is_empty() => {}
            _ => (0..random.u8(1..4)).for_each(|_| {
                changed[random.usize(..bytes.len())] = random.u8(..);
            }),
        }
    }
    changed
}
