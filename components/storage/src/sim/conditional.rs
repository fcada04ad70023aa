//! Conditional writes of the simulated store.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::{BTreeMap, Bytes, Conditions, Object, Operation, current, find, name, now, perform};
use crate::conditional::{CONDITIONAL_WRITE, ObjectVersion};
use crate::error::Error;

/// No two operations end at the same time.
fn version(object: &Object) -> ObjectVersion {
    let mut hasher = DefaultHasher::new();
    object.bytes.hash(&mut hasher);
    let time = object.last_modified.timestamp_nanos_opt().unwrap_or(0);
    format!("\"{time}-{:x}\"", hasher.finish()).into()
}

pub(crate) async fn get_versioned(key: &str) -> Result<(Bytes, ObjectVersion), Error> {
    let action = |objects: &mut BTreeMap<String, Object>| {
        let object = find(objects, key)?;
        Ok((object.bytes.clone(), version(object)))
    };
    perform(Operation::Get, key, action).await
}

pub(crate) async fn put_if(
    key: &str,
    bytes: Bytes,
    expected: Option<&ObjectVersion>,
) -> Result<Option<ObjectVersion>, Error> {
    let conditions = current().map(|store| store.quirks().conditions);
    let action = |objects: &mut BTreeMap<String, Object>| {
        let there = objects.get(key).map(version);
        let there = there.as_ref().map(ObjectVersion::as_str);
        let expected = expected.map(ObjectVersion::as_str);
        let holds = match conditions.unwrap_or_default() {
            Conditions::Enforced => there == expected,
            Conditions::UnquotedOnly => there.map(|tag| tag.trim_matches('"')) == expected,
            Conditions::Ignored => true,
            Conditions::Refused => {
                return Err(Error::Refused {
                    store: name(),
                    operation: CONDITIONAL_WRITE,
                    key: key.to_owned(),
                    cause: "501 Not Implemented".to_owned(),
                });
            }
        };
        if !holds {
            return Ok(None);
        }
        let object = Object {
            bytes: bytes.clone(),
            last_modified: now(),
        };
        super::count_write(key, &bytes);
        let version = version(&object);
        objects.insert(key.to_owned(), object);
        Ok(Some(version))
    };
    perform(Operation::Put, key, action).await
}
