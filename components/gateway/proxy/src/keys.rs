//! `gateway.cluster_key_file`: one key on each line. The first signs and all verify.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring::hmac::{self, HMAC_SHA256, Key, Tag};
use vivace_shards::watch::Watched;

use crate::limits::{KEY_BYTES, KEYS};

/// A key file that can't be used. It never quotes the file.
#[derive(Debug, thiserror::Error)]
#[error("gateway.cluster_key_file: {}: {why}", path.display())]
pub struct ClusterKeyError {
    path: PathBuf,
    why: String,
    /// On the machine where the configuration is used it may be there.
    pub is_missing_file: bool,
}

/// The keys as the file has them now. Clones share them.
#[derive(Clone, Debug)]
pub struct ClusterKeys(Arc<Watched<Vec<Key>>>);

impl ClusterKeys {
    /// Reads the file, and again whenever it changes.
    pub fn open(path: &str) -> Result<Self, ClusterKeyError> {
        let path = PathBuf::from(path);
        Watched::new(vec![path.clone()], move || load(&path)).map(Self)
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Tag {
        // `load` accepts no file without a key.
        hmac::sign(&self.0.get()[0], message)
    }

    pub(crate) fn verify(&self, message: &[u8], tag: &[u8]) -> bool {
        let keys = self.0.get();
        (keys.iter()).any(|key| hmac::verify(key, message, tag).is_ok())
    }
}

fn load(path: &Path) -> Result<Vec<Key>, ClusterKeyError> {
    let error = |why: String| ClusterKeyError {
        path: path.to_owned(),
        why,
        is_missing_file: false,
    };
    let text = std::fs::read_to_string(path).map_err(|source| ClusterKeyError {
        is_missing_file: source.kind() == std::io::ErrorKind::NotFound,
        ..error(source.to_string())
    })?;
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line.len() < KEY_BYTES {
            return Err(error(format!(
                "the key on line {number} has fewer than {KEY_BYTES} characters; create one with `openssl rand -base64 32`"
            )));
        }
        keys.push(Key::new(HMAC_SHA256, line.as_bytes()));
    }
    match keys.len() {
        1..=KEYS => Ok(keys),
        count => Err(error(format!("expected 1 to {KEYS} keys, found {count}"))),
    }
}
