//! The ordinal at the end of an instance ID, such as a pod's name in a StatefulSet.

/// Returns the part before the ordinal, and the ordinal. The ID may be a host name with its domain, as in `vivace-0.example.test`.
pub fn split_ordinal(id: &str) -> Option<(&str, u32)> {
    fn split(name: &str) -> Option<(&str, u32)> {
        let (group, ordinal) = name.rsplit_once('-')?;
        Some((group, ordinal.parse().ok()?))
    }
    split(id).or_else(|| split(id.split_once('.')?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_is_cut_off_only_if_the_whole_id_has_no_ordinal() {
        for (id, expected) in [
            ("live-store-zone-a-12", Some(("live-store-zone-a", 12))),
            ("vivace-0.example.test", Some(("vivace", 0))),
            ("vivace-3.eu-west.test", Some(("vivace", 3))),
            ("v-1.5-zone-a-0", Some(("v-1.5-zone-a", 0))),
            ("vivace.example.test", None),
            ("vivace-", None),
        ] {
            assert_eq!(split_ordinal(id), expected, "{id}");
        }
    }
}
