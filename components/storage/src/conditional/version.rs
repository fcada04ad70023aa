//! Versions of objects, and the forms in which stores want to be given an ETag.

use std::sync::Arc;

/// Between the ETag and the number of a version; neither has it.
pub(crate) const BORDER: char = '\n';

/// Tells the states of an object apart. A text of the store's; equal versions are the same write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ObjectVersion(Arc<str>);

/// How an ETag is sent in `If-Match`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Spelling {
    #[default]
    AsReceived,
    /// Without the `W/` that a compressing proxy has added.
    Strong,
    /// Also without quotes, for Ceph RGW and DigitalOcean Spaces.
    Unquoted,
}

impl ObjectVersion {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// One that no object has.
    pub(super) fn impossible() -> Self {
        format!("\"{:032}\"{BORDER}1", 0).into()
    }

    pub(super) fn spelled(&self, spelling: Spelling) -> Self {
        let strong = self.0.strip_prefix("W/").unwrap_or(&self.0);
        match spelling {
            Spelling::AsReceived => self.clone(),
            Spelling::Strong => strong.to_owned().into(),
            Spelling::Unquoted => strong.replace('"', "").into(),
        }
    }

    /// A store may name one write differently when it is written and when it is read.
    pub(super) fn is_same_write(&self, other: &Self) -> bool {
        let [one, other] = [self, other].map(|version| version.spelled(Spelling::Unquoted));
        match (one.parts(), other.parts()) {
            ((one, ""), (other, _)) | ((one, _), (other, "")) => one == other,
            // Buckets without versioning give every write the number `null`.
            ((one, "null"), (other, "null")) => one == other,
            ((_, one), (_, other)) => one == other,
        }
    }

    /// ETag and number; either may be empty.
    pub(crate) fn parts(&self) -> (&str, &str) {
        self.0.split_once(BORDER).unwrap_or((&self.0, ""))
    }
}

impl From<String> for ObjectVersion {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_write_is_recognized_in_every_form() {
        for (one, other, is_same) in [
            ("\"a\"\n", "W/\"a\"\n", true),
            ("\"a\"\n7", "a\n", true),
            ("\"a\"\n7", "\"b\"\n7", true),
            ("\"a\"\n7", "\"a\"\n8", false),
            ("\"a\"\nnull", "\"b\"\nnull", false),
            ("\"a\"\n", "\"b\"\n", false),
        ] {
            let [one, other] = [one, other].map(|text| ObjectVersion::from(text.to_owned()));
            assert_eq!(one.is_same_write(&other), is_same, "{one:?} {other:?}");
        }
    }
}
