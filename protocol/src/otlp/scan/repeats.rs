//! Recognizes attributes that a request repeats byte for byte, as it does most. Those need no parsing and no interning.

use vivace_model::{StringId, Value};

use super::wire::{Range, Reader};

const SLOT_BITS: u32 = 10;

/// A direct-mapped cache, so a collision costs no more than a miss.
pub(super) struct RepeatedAttributes(Vec<Attribute>);

#[derive(Clone, Copy)]
struct Attribute {
    /// The `Probe::tag`. It tells most other attributes apart without reading the request.
    tag: u32,
    /// The builder's generation, which also changes with each request.
    generation: u64,
    encoded: Range,
    key: StringId,
    value: Value,
}

/// Where an attribute belongs in the cache.
pub(super) struct Probe {
    slot: usize,
    tag: u32,
    generation: u64,
    encoded: Range,
}

impl RepeatedAttributes {
    pub(super) fn new() -> Self {
        let unused = Attribute {
            tag: 0,
            generation: 0,
            encoded: Range::default(),
            key: StringId(0),
            value: Value::EMPTY,
        };
        Self(vec![unused; 1 << SLOT_BITS])
    }

    /// Returns the key and the value of an encoded KeyValue, or else where to insert them.
    #[inline(always)]
    pub(super) fn get(
        &self,
        request: &[u8],
        fields: Reader<'_>,
        generation: u64,
    ) -> Result<(StringId, Value), Probe> {
        let bytes = fields.rest();
        let word = |bytes: Option<&[u8; 8]>| bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let mix = |hash: u64, word: u64| {
            (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        let before_last = bytes[..bytes.len().saturating_sub(8)].last_chunk();
        let hash = [bytes.first_chunk(), before_last, bytes.last_chunk()]
            .into_iter()
            .map(word)
            .fold(bytes.len() as u64, mix);
        let (slot, tag) = ((hash >> (64 - SLOT_BITS)) as usize, (hash >> 22) as u32);
        let known = &self.0[slot];
        if (known.tag == tag) & (known.generation == generation)
            && known.encoded.of(request) == bytes
        {
            return Ok((known.key, known.value));
        }
        Err(Probe {
            slot,
            tag,
            generation,
            encoded: fields.rest_range(),
        })
    }

    /// The value must be a scalar or a string.
    #[inline]
    pub(super) fn insert(&mut self, probe: Probe, key: StringId, value: Value) {
        let Probe {
            slot,
            tag,
            generation,
            encoded,
        } = probe;
        self.0[slot] = Attribute {
            tag,
            generation,
            encoded,
            key,
            value,
        };
    }
}
