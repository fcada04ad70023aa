//! Expected texts in files, `tests/expect/<name>`, rewritten by a run with `UPDATE_EXPECT=1`; and messages as a version has written them.

use std::path::Path;

use bytes::Bytes;

/// Panics when `text` is not what the file holds.
pub fn check(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/expect")
        .join(name);
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        return;
    }
    let want = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        want == text,
        "{name} differs (UPDATE_EXPECT=1 rewrites it)\n--- want\n{want}\n--- got\n{text}"
    );
}

/// `tests/wire/v<version>/<name>`. `WRITE_WIRE=1` adds what the `newest` version does not have yet; nothing is written twice.
pub fn stored(version: u8, newest: u8, name: &str, present: impl FnOnce() -> Bytes) -> Bytes {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/wire/v{version}"));
    let path = folder.join(name);
    if version == newest && !path.exists() && std::env::var_os("WRITE_WIRE").is_some() {
        std::fs::create_dir_all(folder).unwrap();
        std::fs::write(&path, present()).unwrap();
    }
    let read = std::fs::read(&path);
    let read = read.unwrap_or_else(|why| panic!("{}: {why}; see WRITE_WIRE", path.display()));
    read.into()
}
