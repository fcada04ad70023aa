//! On the real disk: which segments are deleted, and what becomes of their files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use vivace_ingest_log::{Config, CorruptionReport, SharedLogState};

use crate::common::{
    append_some, config, identify, on_shards, read_all, record, segments, start, start_shared, temp,
};

#[test]
fn retention_deletes_whole_segments() {
    let by_bytes = |dir: &Path| Config {
        retention_bytes: 40 << 10,
        ..config(dir)
    };
    let by_age = |dir: &Path| Config {
        retention_age: Duration::from_nanos(1),
        ..config(dir)
    };
    let pinned = |dir: &Path| Config {
        retention_bytes: 1,
        pin_groups: vec!["blocks".into()],
        ..config(dir)
    };
    let hard = |dir: &Path| Config {
        hard_max_bytes: 60 << 10,
        ..pinned(dir)
    };
    let kept = |keep_bytes| Config {
        retention_bytes: 1,
        keep_bytes,
        ..config("")
    };
    // For each: what is left at least and at most, of 50 records of 2 KB, 8 to a segment.
    let cases = [
        (by_bytes(Path::new("")), 10..=10, false),
        (by_age(Path::new("")), 1..=8, true),
        (pinned(Path::new("")), 34..=34, false),
        (hard(Path::new("")), 18..=18, false),
        (config(""), 50..=50, false),
        // A reader that has not said what it needs, one that has (below), and one for which there is too much.
        (kept(1 << 30), 50..=50, true),
        (kept(1 << 30), 34..=34, false),
        (kept(60 << 10), 18..=18, true),
    ];
    for (settings, left, restart) in cases {
        let dir = temp();
        let config = Config {
            path: dir.path().to_path_buf(),
            ..settings
        };
        on_shards(1, move || {
            let (config, left) = (config.clone(), left.clone());
            async move {
                let mut handle = start(&config).await.expect("start");
                append_some(&handle, 0, 0..50, 2_000).await;
                handle.commit(0, "blocks", 20).await.expect("commit");
                if restart {
                    // Then the age of the oldest segment has to be looked up.
                    handle.close().await;
                    drop(handle);
                    handle = start(&config).await.expect("start");
                }
                if !restart {
                    handle.keep(0, 20).expect("its own partition");
                }
                let before = handle.start_offset(0).unwrap();
                let deleted = handle.retain().await.expect("retention");
                let from = handle.start_offset(0).unwrap();
                assert_eq!(deleted > 0, from > before);
                let count = 50 - from;
                assert!(left.contains(&count), "{count} are left of {left:?}");
                let entries = read_all(&handle, 0).await;
                assert_eq!(entries.len() as u64, count);
                assert!(entries.iter().all(|e| identify(&e.payload) == e.offset));
                let files = segments(&config.path, 0).len() as u64;
                assert_eq!(files, 50u64.div_ceil(8) - from / 8);
                handle.close().await;
            }
        });
    }
}

#[test]
fn a_hold_keeps_records_until_it_ends_or_they_are_erased() {
    let dir = temp();
    let path = dir.path().to_path_buf();
    on_shards(1, move || {
        let config = Config {
            retention_bytes: 1,
            retention_interval: Duration::from_secs(3600),
            pin_groups: vec!["blocks".into()],
            ..config(&path)
        };
        async move {
            let handle = start(&config).await.expect("start");
            // 8 to a segment.
            append_some(&handle, 0, 0..50, 2_000).await;
            let hold = |from| handle.read(0, from).expect("a reader").hold();
            let (first, _second) = (hold(10), hold(20));
            handle.commit(0, "blocks", 44).await.expect("commit");
            let left_from = async || {
                handle.retain().await.expect("retention");
                handle.start_offset(0).unwrap()
            };
            assert_eq!(left_from().await, 8);
            drop(first);
            assert_eq!(left_from().await, 16);
            handle.erase();
            assert_eq!(left_from().await, 40);
            handle.close().await;
        }
    });
}

#[test]
fn a_segment_that_is_not_needed_becomes_the_next_one() {
    use std::os::unix::fs::MetadataExt;
    let dir = temp();
    let path = dir.path().to_path_buf();
    on_shards(1, move || {
        let config = Config {
            retention_bytes: 1,
            retention_interval: Duration::from_secs(3600),
            pin_groups: vec!["blocks".into()],
            ..config(&path)
        };
        async move {
            let shared = SharedLogState::new();
            let handle = start_shared(&config, &shared).await.expect("start");
            let inode = |file: &PathBuf| fs::metadata(file).expect("a file").ino();
            // Three segments and a little more, of 16 KiB.
            append_some(&handle, 0, 0..100, 500).await;
            let before: Vec<u64> = segments(&config.path, 0).iter().map(inode).collect();
            assert!(before.len() > 3, "{before:?}");
            // Reads into the first segment, and then it goes.
            let mut reader = handle.read(0, 0).expect("a reader");
            let first = reader.next().await.expect("read").expect("a record");
            assert_eq!(identify(&first.payload), 0);
            handle.commit(0, "blocks", 100).await.expect("commit");
            assert!(handle.retain().await.expect("retention") >= 3);
            append_some(&handle, 0, 100..300, 500).await;
            let now = segments(&config.path, 0);
            let again = now.iter().filter(|file| before[..3].contains(&inode(file)));
            assert!(again.count() >= 2, "as many as may wait");
            // What lies in them from before is no record, and no damage.
            let mut next = None;
            while let Some(entry) = reader.next().await.expect("read") {
                let id = identify(&entry.payload);
                assert!(next.is_none_or(|next| id == next), "{id}");
                next = Some(id + 1);
            }
            assert_eq!(next, Some(300));
            assert_eq!(handle.corruption_report(), CorruptionReport::default());
            assert_eq!(identify(&first.payload), 0);
            // The last segment has old records behind the new ones.
            handle.close().await;
            drop((handle, reader, shared));
            let handle = start(&config).await.expect("start");
            let all = read_all(&handle, 0).await;
            let ids: Vec<u64> = all.iter().map(|entry| identify(&entry.payload)).collect();
            assert_eq!(ids.last(), Some(&299));
            assert!(ids.is_sorted());
            assert_eq!(
                handle.append(0, record(300, 500)).await.expect("append"),
                300
            );
            assert_eq!(handle.corruption_report(), CorruptionReport::default());
            handle.close().await;
            let left = fs::read_dir(config.path.join("partition-00000")).expect("it");
            let left = left.filter(|entry| {
                let name = entry.as_ref().expect("an entry").file_name();
                name.to_string_lossy().starts_with("old-")
            });
            assert_eq!(left.count(), 0);
        }
    });
}
