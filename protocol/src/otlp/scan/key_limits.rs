//! Limits of attribute values by the pattern of their key.

/// Patterns with the most bytes of a value, `usize::MAX` for any. The first that matches applies.
#[derive(Default)]
pub(super) struct KeyLimits(Vec<(Box<str>, usize)>);

impl KeyLimits {
    /// A limit of 0 is none.
    pub(super) fn new(rules: &mut dyn Iterator<Item = (&str, u64)>) -> Self {
        let rules = rules.map(|(pattern, max_bytes)| {
            let max_bytes = usize::try_from(max_bytes).ok().filter(|bytes| *bytes > 0);
            (pattern.into(), max_bytes.unwrap_or(usize::MAX))
        });
        Self(rules.collect())
    }

    /// Values up to this length are cut by no rule, so that their keys need not be looked at.
    pub(super) fn lowest(&self) -> usize {
        let limits = self.0.iter().map(|(_, max_bytes)| *max_bytes);
        limits.min().unwrap_or(usize::MAX)
    }

    pub(super) fn of(&self, key: &[u8]) -> Option<usize> {
        let mut rules = self.0.iter();
        let rule = rules.find(|(pattern, _)| matches(pattern.as_bytes(), key));
        rule.map(|(_, max_bytes)| *max_bytes)
    }
}

/// `*` stands for any bytes. Each part between two of them is taken at its first place, which loses no match.
fn matches(pattern: &[u8], key: &[u8]) -> bool {
    let mut parts = pattern.split(|byte| *byte == b'*');
    let Some(rest) = key.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    let Some(mut rest) = rest.strip_suffix(last) else {
        return false;
    };
    for part in parts.filter(|part| !part.is_empty()) {
        match rest.windows(part.len()).position(|window| window == part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::matches;

    fn naive(pattern: &[u8], key: &[u8]) -> bool {
        match pattern.split_first() {
            None => key.is_empty(),
            Some((b'*', rest)) => (0..=key.len()).any(|at| naive(rest, &key[at..])),
            Some((byte, rest)) => key.first() == Some(byte) && naive(rest, &key[1..]),
        }
    }

    proptest! {
        #[test]
        fn patterns_match_as_with_backtracking(
            pattern in vec(select(b"ab**".to_vec()), 0..7),
            key in vec(select(b"ab".to_vec()), 0..7),
        ) {
            prop_assert_eq!(matches(&pattern, &key), naive(&pattern, &key));
        }
    }
}
