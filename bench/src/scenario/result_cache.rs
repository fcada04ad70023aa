//! A query that is repeated to be timed must do its work each time.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use super::Error;

const OVERLAY: &str = "query_frontend: {result_cache: false}\n";

/// The flag that turns the result cache off, with its file in `folder`. `None` for a binary that does not know the key.
pub fn disabling_flag(program: &Path, folder: &Path) -> Result<Option<String>, Error> {
    static KNOWS_KEY: Mutex<BTreeMap<PathBuf, bool>> = Mutex::new(BTreeMap::new());
    let file = folder.join("no-result-cache.yaml");
    if !file.exists() {
        fs::write(&file, OVERLAY).map_err(Error::at(&file))?;
    }
    let flag = format!("-config.overlay={}", file.display());
    let mut knows_key = KNOWS_KEY.lock().unwrap_or_else(PoisonError::into_inner);
    if !knows_key.contains_key(program) {
        let verified = Command::new(program)
            .args([&flag, "-config.verify=true"])
            .current_dir(folder)
            .output()
            .map_err(Error::at(program))?;
        if !verified.status.success() {
            eprintln!("  {} has no result cache to turn off", program.display());
        }
        knows_key.insert(program.to_owned(), verified.status.success());
    }
    Ok(knows_key[program].then_some(flag))
}
