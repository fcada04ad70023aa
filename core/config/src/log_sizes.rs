//! The default sizes of the embedded logs, where they depend on the volume.

use crate::load::Loaded;
use crate::types::{MIB, Size};

/// A segment takes at most this fraction of its volume. The log's working set then fits into a tenth of the volume.
const SEGMENTS_PER_VOLUME: u64 = 256;
const MIN_SEGMENT_BYTES: u64 = 2 * MIB;
/// So many such segments stay free, for the blocks that drain the log.
const FREE_SEGMENTS: u64 = 4;
/// Beside a bucket with a limit by size, recent spans take at most this fraction of the volume.
const RECENT_SPANS_FRACTION: u64 = 8;

impl Loaded {
    /// Lowers the defaults of `segment_size` and `min_free_bytes` to fit a volume of so many bytes. 0: its size is unknown.
    pub fn fit_log_to_volume(&mut self, volume_bytes: u64) {
        // Whoever has chosen a segment size relies on the documented `min_free_bytes` beside it.
        if volume_bytes == 0 || self.has_segment_size {
            return;
        }
        let log = &mut self.config.ingest_log.embedded;
        let segment_bytes = (volume_bytes / SEGMENTS_PER_VOLUME / MIB * MIB).max(MIN_SEGMENT_BYTES);
        log.segment_size = Size(log.segment_size.0.min(segment_bytes));
        if !self.has_min_free_bytes {
            log.min_free_bytes = Size(log.min_free_bytes.0.min(FREE_SEGMENTS * segment_bytes));
        }
    }

    /// Gives the sampler's recent spans a limit, unless they have one. Retention by size would delete all blocks to make room for them.
    pub fn limit_recent_spans(&mut self, volume_bytes: u64) {
        let recent_bytes = &mut self.config.adaptive_traces.recent_bytes;
        if recent_bytes.0 == 0 {
            *recent_bytes = Size(volume_bytes / RECENT_SPANS_FRACTION);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::types::{GIB, MIB};
    use crate::{Invocation, Source, View, load};

    fn loaded(text: &str) -> crate::Loaded {
        let source = Source { name: "test", text };
        load(&Invocation::default(), Some(source), &|_| None).unwrap()
    }

    #[test]
    fn only_default_sizes_shrink_and_the_result_is_a_valid_configuration() {
        for (keys, volume, expected) in [
            ("", 4 * GIB, (16, 64)),
            ("", GIB - 50 * MIB, (3, 12)),
            ("", 100 * MIB, (2, 8)),
            ("", 16 * GIB, (64, 256)),
            ("", 1024 * GIB, (64, 256)),
            ("", 0, (64, 256)),
            ("min_free_bytes: 256MiB", GIB, (4, 256)),
            ("segment_size: 32MiB", GIB, (32, 256)),
        ] {
            let storage = "storage: {trace: {backend: local, local: {path: /b}, wal: {path: /w}}}";
            let mut fitted = loaded(&format!("{storage}\ningest_log: {{embedded: {{{keys}}}}}"));
            fitted.fit_log_to_volume(volume);
            let reloaded = loaded(&fitted.config.to_yaml(View::Full));
            let log = reloaded.config.ingest_log.embedded;
            assert_eq!(
                (log.segment_size.0 / MIB, log.min_free_bytes.0 / MIB),
                expected,
                "{keys} {volume}"
            );
        }
    }
}
