//! The manual: its links, its index, its tutorial and its YAML.

mod links;
mod tutorial;
mod yaml;

use std::path::PathBuf;

fn root() -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    folder.ancestors().nth(2).expect("the root").to_owned()
}
