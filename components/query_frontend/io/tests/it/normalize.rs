//! What two responses over the same spans must have in common.

use serde_json::Value;

/// Removes what follows from how spans are stored: counters, cursors, exemplars, the order of lists.
pub fn normalize(value: &mut Value) {
    match value {
        Value::Array(all) => {
            all.iter_mut().for_each(normalize);
            // Joined spans of a block have this tag even where it is missing, and reads as "".
            all.retain(|one| one != "service.name");
            all.retain(|one| one["name"] != "resource" || one["tags"] != Value::Array(vec![]));
            // `compare` leaves out child counts in vParquet4, which does not store them. Joined spans have them.
            let has = |series: &Value, key: &str| series["labels"].to_string().contains(key);
            all.retain(|one| !(has(one, "__meta_type") && has(one, "span:childCount")));
            all.sort_by_cached_key(Value::to_string);
        }
        Value::Object(all) => {
            // `spanSet` repeats the first of `spanSets`.
            let left_out = ["metrics", "nextCursor", "exemplars", "spanSet"];
            all.retain(|key, _| !left_out.contains(&&**key));
            all.values_mut().for_each(normalize);
        }
        _ => {}
    }
}
