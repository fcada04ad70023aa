//! The limit of open files.

use std::sync::OnceLock;

static RAISED_LIMIT: OnceLock<u64> = OnceLock::new();

/// Returns what [`raise_open_files_limit`] has returned, and no limit before that.
pub(crate) fn open_files_limit() -> usize {
    RAISED_LIMIT
        .get()
        .map_or(usize::MAX, |limit| *limit as usize)
}

/// Raises the soft limit to the hard one, as Go's runtime does: systemd and container runtimes start processes with 1,024.
/// Returns the soft limit afterwards.
#[allow(unsafe_code, reason = "std has no resource limits")]
pub fn raise_open_files_limit() -> Option<u64> {
    let mut limit = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: getrlimit writes one rlimit, and `limit` is one.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0 {
        return None;
    }
    let before = std::mem::replace(&mut limit.rlim_cur, limit.rlim_max);
    // SAFETY: setrlimit reads one rlimit.
    let is_raised = unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) } == 0;
    Some(*RAISED_LIMIT.get_or_init(|| if is_raised { limit.rlim_cur } else { before }))
}
