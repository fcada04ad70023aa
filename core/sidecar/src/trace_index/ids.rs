//! Reads all trace IDs of a block, some rows at a time.

use vivace_block::BlockMeta;
use vivace_block_reader::{Corrupt, OpenBlock, Ranges, ReadError};
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_pause::{Pacer, Pause};

/// Rows that are fetched and decoded at once.
const ROWS: u32 = 1 << 17;

const IDS_PER_PAUSE: usize = 4096;

/// Calls `found` with each ID, in order. Fails unless these are exactly as many as the meta says.
#[boxed]
pub async fn read_trace_ids(
    meta: &BlockMeta,
    data: &dyn Ranges,
    pause: Pause,
    found: &dyn Fn(TraceId),
) -> Result<(), ReadError> {
    let block = OpenBlock::open(meta, data).await?;
    let invalid = |offset: u64, reason: &'static str| ReadError::Corrupt {
        file: block.file().into(),
        corrupt: Corrupt {
            column: Some("TraceID".into()),
            offset,
            reason: reason.into(),
        },
    };
    if block.rows() != meta.total_objects {
        return Err(invalid(0, "the row count differs from totalObjects"));
    }
    let (mut pacer, mut last) = (Pacer::new(pause, IDS_PER_PAUSE), TraceId([0; 16]));
    for group in block.row_groups() {
        let offset = group.range().start;
        for start in (0..group.rows).step_by(ROWS as usize) {
            let rows = start..start.saturating_add(ROWS).min(group.rows);
            for id in block.trace_ids(group, rows, data, pause).await? {
                if id < last {
                    return Err(invalid(offset, "trace IDs are not in ascending order"));
                }
                last = id;
                found(id);
                pacer.step().await;
            }
        }
    }
    Ok(())
}
