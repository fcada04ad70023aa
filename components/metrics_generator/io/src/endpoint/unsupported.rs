//! Keys that nothing here serves: set, they are an error.

use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_config::yaml::Value;

use super::refused::{Refused, refused};

pub fn check(write: &RemoteWrite) -> Result<(), Refused> {
    let set = |value: &Value| !matches!(value, Value::Null);
    let found = [
        ("azuread", set(&write.azuread.0.value)),
        ("google_iam", set(&write.google_iam.0.value)),
        (
            "convert_classic_histograms_to_nhcb",
            write.convert_classic_histograms_to_nhcb,
        ),
    ];
    match found.iter().find(|(_, set)| *set) {
        Some((key, _)) => Err(refused(*key, "is not supported")),
        None => Ok(()),
    }
}
