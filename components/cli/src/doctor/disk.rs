//! Data directories: whether they can be written, what they are on, and how long a sync takes.

use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use vivace_sort::ColdSort;

use crate::doctor::finding::{Finding, Severity, size};
use crate::doctor::limits::{SLOW_SYNC, SLOW_SYNC_TAIL, SYNCING, SYNCS};
use crate::doctor::needs::{DirectoryUse, Folder, INGEST_LOG_KEY};

const CHECK: &str = "disk";

/// Magic numbers of `statfs`, and why such a file system is no place for the only copy of something.
const UNFIT: [(u32, &str); 3] = [
    (0x0102_1994, "a tmpfs, which is lost at a reboot"),
    (0x8584_58f6, "a ramfs, which is lost at a reboot"),
    (
        0x794c_7630,
        "an overlay file system, which is lost with its container",
    ),
];

/// The segments that the ingest log and the logs of the sampler take at the start, with two partitions.
const WORKING_SEGMENTS: u64 = 8;

struct Measured {
    /// In ascending order; never empty.
    syncs: Vec<Duration>,
    free: u64,
    file_system: u32,
}

pub fn check(folder: &Folder, least_free: u64, segment_bytes: u64) -> Vec<Finding> {
    judge(folder, &measure(&folder.path), least_free, segment_bytes)
}

pub fn silence(folder: &Folder, timeout: Duration) -> Finding {
    let message = format!("{}: no answer within {timeout:?}", named(folder));
    Finding::new(CHECK, Severity::Failure, message)
        .fix("check the disk or mount, and the kernel's log")
}

fn named(folder: &Folder) -> String {
    format!("{} ({})", folder.path.display(), folder.key)
}

/// In the directory, or where it would be created. None is created: it would belong to this user, who may not be the server's.
fn measure(path: &Path) -> io::Result<Measured> {
    let path = std::path::absolute(path)?;
    let is_missing = |path: &Path| {
        let found = path.symlink_metadata();
        found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    };
    let place = path.ancestors().find(|path| !is_missing(path));
    // Without a name, so that no server meets it and nothing is left behind.
    let file = tempfile::tempfile_in(place.unwrap_or(&path))?;
    // As the log writes: into space that is allocated already.
    let page = [0x55; 4096];
    file.write_all_at(&page, 0)?;
    file.sync_all()?;
    let (mut syncs, began) = (Vec::new(), Instant::now());
    while syncs.is_empty() || (syncs.len() < SYNCS && began.elapsed() < SYNCING) {
        let started = Instant::now();
        file.write_all_at(&page, 0)?;
        file.sync_data()?;
        syncs.push(started.elapsed());
    }
    syncs.cold_sort();
    let space = rustix::fs::fstatvfs(&file)?;
    Ok(Measured {
        syncs,
        free: space.f_bavail.saturating_mul(space.f_frsize),
        file_system: rustix::fs::fstatfs(&file)?.f_type as u32,
    })
}

fn judge(
    folder: &Folder,
    measured: &io::Result<Measured>,
    least_free: u64,
    segment_bytes: u64,
) -> Vec<Finding> {
    let finding =
        |status, text: &str| Finding::new(CHECK, status, format!("{}: {text}", named(folder)));
    let unusable = match folder.used {
        DirectoryUse::Optional => Severity::Warning,
        DirectoryUse::Durable | DirectoryUse::Scratch => Severity::Failure,
    };
    let Measured {
        syncs,
        free,
        file_system,
    } = match measured {
        Ok(measured) => measured,
        Err(error) => {
            // Without the name of the scratch file.
            let text = format!("cannot be written: {}", error.kind());
            return vec![finding(unusable, &text).fixes([
                "give the directory to the unit's User=, and list it in ReadWritePaths=",
                "mount a named volume there, or chown a bind mount to the container's user",
                "mount a volume there, and set securityContext.fsGroup",
            ])];
        }
    };
    let (median, tail) = (syncs[syncs.len() / 2], syncs[(syncs.len() - 1) * 99 / 100]);
    let millis = |time: Duration| time.as_secs_f64() * 1e3;
    let text = format!(
        "fsync p50 {:.2} ms, p99 {:.2} ms; {} free",
        millis(median),
        millis(tail),
        size(*free)
    );
    let is_durable = folder.used == DirectoryUse::Durable;
    let mut findings = vec![
        match is_durable && (median > SLOW_SYNC || tail > SLOW_SYNC_TAIL) {
            true => finding(
                Severity::Warning,
                &format!("{text}; writes wait for these syncs"),
            )
            .fix(format!(
                "move {} to an SSD, or to a volume with more IOPS",
                folder.key
            )),
            false => finding(Severity::Ok, &text),
        },
    ];
    // The ingest log rejects spans unless a new segment leaves `min_free_bytes`.
    let (needed, keys) = match folder.key {
        INGEST_LOG_KEY => (
            least_free.saturating_add(segment_bytes),
            "min_free_bytes and segment_size",
        ),
        _ => (least_free, "min_free_bytes"),
    };
    if *free < needed && folder.used != DirectoryUse::Optional {
        let text = format!(
            "less than {} is free (ingest_log.embedded.{keys})",
            size(needed)
        );
        findings.push(finding(Severity::Failure, &text).fix("free some space, or grow the volume"));
    } else if folder.key == INGEST_LOG_KEY
        && *free < needed.saturating_add(WORKING_SEGMENTS * segment_bytes)
    {
        let text = "is nearly full: exports may be refused, since each partition preallocates two segments, and sampling needs more";
        findings.push(finding(Severity::Warning, text).fix("free some space, or grow the volume"));
    }
    let unfit = UNFIT.iter().find(|(magic, _)| magic == file_system);
    if let Some((_, what)) = unfit.filter(|_| is_durable) {
        findings.push(finding(Severity::Warning, &format!("is on {what}")).fixes([
            "use a directory on a disk; with PrivateTmp=yes not one below /tmp",
            "mount a volume there",
            "mount a PersistentVolumeClaim there (in the chart: persistence.enabled)",
        ]));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrong_depends_on_the_use() {
        use Severity::{Failure, Ok as Fine, Warning};
        let (ext4, tmpfs) = (0xef53, UNFIT[0].0);
        let statuses = |used, measured: Option<(u64, u64, u32)>| {
            let measured = measured.map(|(millis, free, file_system)| Measured {
                syncs: vec![Duration::from_millis(millis)],
                free,
                file_system,
            });
            let measured = measured.ok_or_else(|| io::ErrorKind::ReadOnlyFilesystem.into());
            let (key, path) = ("key", "/data".into());
            let findings = judge(&Folder { key, path, used }, &measured, 100, 20);
            findings.iter().map(|one| one.status).collect::<Vec<_>>()
        };
        assert_eq!(
            statuses(DirectoryUse::Durable, Some((1, 100, ext4))),
            [Fine]
        );
        assert_eq!(
            statuses(DirectoryUse::Durable, Some((30, 100, ext4))),
            [Warning]
        );
        assert_eq!(
            statuses(DirectoryUse::Durable, Some((1, 99, tmpfs))),
            [Fine, Failure, Warning]
        );
        assert_eq!(
            statuses(DirectoryUse::Scratch, Some((30, 100, tmpfs))),
            [Fine]
        );
        assert_eq!(statuses(DirectoryUse::Scratch, None), [Failure]);
        assert_eq!(statuses(DirectoryUse::Optional, None), [Warning]);
    }

    #[test]
    fn the_ingest_log_also_needs_room_for_a_segment() {
        let folder = Folder {
            key: INGEST_LOG_KEY,
            path: "/data".into(),
            used: DirectoryUse::Durable,
        };
        for (free, last) in [
            (119, Severity::Failure),
            (120, Severity::Warning),
            (280, Severity::Ok),
        ] {
            let measured = Measured {
                syncs: vec![Duration::ZERO],
                free,
                file_system: 0xef53,
            };
            let findings = judge(&folder, &Ok(measured), 100, 20);
            assert_eq!(findings.last().unwrap().status, last, "{free}");
        }
    }
}
