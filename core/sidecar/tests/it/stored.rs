//! Sidecars that earlier releases wrote, of the vParquet5 block that Tempo wrote. Every later release reads them.

use std::path::PathBuf;
use std::rc::Rc;

use vivace_columns::OwnLimit;
use vivace_pause::never;

use crate::support::{Block, Sidecar, now};

fn path(format: &str, object: u32) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    folder.join(format!("{format}/sidecar-{object}"))
}

pub fn stored(format: &str, block: &Block) -> Sidecar {
    let read = |number| Some((number, std::fs::read(path(format, number)).ok()?.into()));
    let mut objects: Vec<_> = (0..).map_while(read).collect();
    objects.rotate_left(1);
    Sidecar::parse(objects, &block.meta)
}

#[test]
fn format_1() {
    let block = Block::of_tempo("vParquet5");
    let sidecar = stored("format-1", &block);
    for entry in sidecar.directory.entries() {
        assert!(sidecar.section(entry.id).is_some());
    }
    assert!(crate::tags::compare(&block, &sidecar).0.len() > 50);
}

#[test]
#[ignore = "writes tests/data/new, to be renamed and kept when a format or section version is added"]
fn write_fixture() {
    let (block, mut objects) = (Block::of_tempo("vParquet5"), Vec::new());
    let (room, pause) = (Rc::new(OwnLimit), never);
    let built = vivace_sidecar::build(
        &block.meta,
        &block.data,
        &mut objects,
        crate::projection::ALL_COLUMNS,
        room,
        pause,
    );
    now(built).unwrap();
    std::fs::create_dir_all(path("new", 0).parent().unwrap()).unwrap();
    for (number, bytes) in objects {
        std::fs::write(path("new", number), bytes).unwrap();
    }
}
