//! An answer that lacks something: a marker, the length of the gaps, the gaps, and then the answer as it is always written.
//!
//! Complete answers have no such envelope. A release that does not know it takes the marker for an unknown version and refuses the answer,
//! so it never takes a partial one for complete.

use bytes::Bytes;
use rkyv::{Archive, Serialize};
use uuid::Uuid;
use vivace_traceql::wire::Damage;

use super::{WireError, check_version, encode, form_of, result_message};
use crate::internal::{Gap, Gaps};

/// In the place of the version; no version will have this number.
const MARKER: u8 = u8::MAX;

#[derive(Archive, Serialize)]
struct GapsForm {
    named: Vec<(GapForm, String)>,
    has_more: bool,
}

#[derive(Archive, Serialize)]
enum GapForm {
    LiveData,
    Partition(u32),
    Block([u8; 16]),
}

/// An encoded answer together with what it lacks. Without gaps it is unchanged.
pub fn with_gaps(answer: Bytes, gaps: &Gaps) -> Result<Bytes, WireError> {
    if gaps.is_empty() {
        return Ok(answer);
    }
    let named = gaps.named.iter().map(|(gap, cause)| {
        let gap = match gap {
            // Only query frontends have the first four, and they send no gaps.
            Gap::Expired
            | Gap::ReplicatedBlocks
            | Gap::EarlierParents
            | Gap::AllBlocks
            | Gap::LiveData => GapForm::LiveData,
            Gap::Partition(partition) => GapForm::Partition(*partition),
            Gap::Block(block) => GapForm::Block(block.into_bytes()),
        };
        (gap, cause.clone())
    });
    let gaps = encode(&GapsForm {
        named: named.collect(),
        has_more: gaps.has_more,
    })?;
    // At most `MESSAGE_BYTES`.
    let length = (gaps.len() as u32).to_be_bytes();
    result_message([&[MARKER][..], &length, &gaps, &answer].concat())
}

/// The encoded answer of a message, and what it lacks. Fails if the answer is of a version that is not known here.
pub fn split_gaps(message: &Bytes) -> Result<(Bytes, Gaps), WireError> {
    let Some(rest) = message.strip_prefix(&[MARKER]) else {
        check_version(message)?;
        return Ok((message.clone(), Gaps::default()));
    };
    let parts = rest
        .split_first_chunk()
        .and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
    let (form, answer) = parts.ok_or(Damage("truncated"))?;
    check_version(answer)?;
    let form: &ArchivedGapsForm = form_of(form)?;
    let mut gaps = Gaps::default();
    for named in form.named.iter() {
        let gap = match &named.0 {
            ArchivedGapForm::LiveData => Gap::LiveData,
            ArchivedGapForm::Partition(partition) => Gap::Partition(partition.to_native()),
            ArchivedGapForm::Block(block) => Gap::Block(Uuid::from_bytes(*block)),
        };
        gaps.add(gap, &named.1);
    }
    if gaps.is_empty() {
        return Err(Damage("partial response lists no missing data").into());
    }
    gaps.has_more |= form.has_more;
    Ok((message.slice_ref(answer), gaps))
}
