//! Reads all trace IDs of a block, some rows at a time.

use vivace_block::BlockMeta;
use vivace_block_reader::{Budget, Corrupt, Fetched, OpenBlock, Ranges, ReadError, Values, Wanted};
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_pause::{Pacer, Pause};

/// `TraceID` is the first leaf in every format.
const TRACE_ID: usize = 0;

/// Rows that are fetched and decoded at once, and what they may take with their dictionary.
const ROWS: u32 = 1 << 17;
const ROWS_BYTES: usize = 64 << 20;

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
    let corrupt = |corrupt| ReadError::Corrupt {
        file: block.file().into(),
        corrupt,
    };
    let invalid = |offset: u64, reason: &'static str| {
        corrupt(Corrupt {
            column: Some("TraceID".into()),
            offset,
            reason: reason.into(),
        })
    };
    if block.rows() != meta.total_objects {
        return Err(invalid(0, "the row count differs from totalObjects"));
    }
    let (mut pacer, mut last) = (Pacer::new(pause, IDS_PER_PAUSE), TraceId([0; 16]));
    for group in block.row_groups() {
        let offset = group.range().start;
        for start in (0..group.rows).step_by(ROWS as usize) {
            let rows = start..start.saturating_add(ROWS).min(group.rows);
            let (mut fetched, mut budget) = (Fetched::default(), Budget::new(ROWS_BYTES));
            (block.fetch(group, &[TRACE_ID], rows.clone(), data, &mut fetched)).await?;
            let column = block.column(group, TRACE_ID, &fetched);
            let column = column.ok_or_else(|| invalid(offset, "the column is missing"))?;
            let page = column.read_wanted(rows.clone(), Wanted::VALUES, &mut budget, pause);
            let values = match page.await.map_err(corrupt)?.values {
                Values::Codes(codes) => {
                    let dictionary = column.dictionary().map_err(corrupt)?;
                    dictionary.and_then(|dictionary| dictionary.resolve(&codes))
                }
                values => Some(values),
            };
            let ids = match values {
                Some(Values::Bytes(ids)) if ids.len() == rows.len() => ids,
                _ => return Err(invalid(offset, "not every row has a trace ID")),
            };
            for bytes in ids.iter() {
                let id = padded(bytes);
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

/// The ID under which queries know a row whose stored ID does not have 16 bytes.
fn padded(bytes: &[u8]) -> TraceId {
    let (mut id, length) = ([0; 16], bytes.len().min(16));
    id[16 - length..].copy_from_slice(&bytes[bytes.len() - length..]);
    TraceId(id)
}
