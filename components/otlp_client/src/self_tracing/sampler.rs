//! The head samplers of `OTEL_TRACES_SAMPLER`.

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sampler {
    /// A span with a parent is sampled if that is.
    pub follows_parent: bool,
    /// The share of other traces that is sampled, from 0 to 1.
    pub ratio: f64,
}

impl Sampler {
    /// `parent`: whether the caller's span is sampled, if there is one.
    pub fn samples(self, trace_id: u128, parent: Option<bool>) -> bool {
        // W3C Trace Context promises randomness in the last 7 bytes. Every process decides alike for one trace.
        const RANGE: u64 = 1 << 56;
        match parent {
            Some(is_sampled) if self.follows_parent => is_sampled,
            _ => trace_id as u64 % RANGE < (self.ratio * RANGE as f64) as u64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_its_share_unless_a_parent_decides() {
        let count = |follows_parent, ratio, parent| {
            let ids = (0..1024u128).map(|step| (7 << 64) | (step << 46) | ((1 << 46) - 1));
            let sampler = Sampler {
                follows_parent,
                ratio,
            };
            ids.filter(|id| sampler.samples(*id, parent)).count()
        };
        assert_eq!(count(true, 0.0, None), 0);
        assert_eq!(count(true, 0.25, None), 256);
        assert_eq!(count(true, 1.0, None), 1024);
        assert_eq!(count(true, 0.0, Some(true)), 1024);
        assert_eq!(count(true, 1.0, Some(false)), 0);
        assert_eq!(count(false, 0.25, Some(true)), 256);
    }
}
