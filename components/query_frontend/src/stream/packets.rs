//! Cutting an answer into messages that are not too large.

use bytes::Bytes;
use prost::Message;
use vivace_shards::breathe;

/// Key and length of a list's element.
pub const ELEMENT_BYTES: usize = 6;

/// Encodes a response whose first field is a list, given without it as `rest`. Each message has at most `max_bytes` of the list, or
/// one item. There is always one message. It yields between items.
pub async fn encode_list(
    items: Vec<impl Message>,
    rest: &impl Message,
    max_bytes: usize,
) -> Vec<Bytes> {
    const FIELD: u32 = 1;
    // The items and the bytes of each message.
    let (mut sizes, mut last) = (Vec::new(), (0, 0));
    for item in &items {
        let bytes = item.encoded_len() + ELEMENT_BYTES;
        if last.0 > 0 && last.1 + bytes > max_bytes {
            sizes.push(std::mem::take(&mut last));
        }
        last = (last.0 + 1, last.1 + bytes);
        breathe().await;
    }
    let (mut items, mut messages) = (items.into_iter(), Vec::new());
    for (count, bytes) in sizes.into_iter().chain([last]) {
        let mut message = Vec::with_capacity(bytes + rest.encoded_len());
        for item in items.by_ref().take(count) {
            prost::encoding::message::encode(FIELD, &item, &mut message);
            breathe().await;
        }
        rest.encode_raw(&mut message);
        messages.push(message.into());
    }
    messages
}

/// Divides `items` so that each piece has at most `max` bytes with `fixed` bytes beside the items; an item that is larger alone gets a
/// piece of its own. There is always one piece.
pub fn split<T: Message>(items: Vec<T>, fixed: usize, max: usize) -> Vec<Vec<T>> {
    split_by(items, fixed, max, |item| item.encoded_len())
}

/// `split` for items that are not messages.
pub fn split_by<T>(
    items: Vec<T>,
    fixed: usize,
    max: usize,
    bytes: impl Fn(&T) -> usize,
) -> Vec<Vec<T>> {
    let mut pieces: Vec<Vec<T>> = Vec::new();
    let mut piece = Vec::new();
    let mut used = fixed;
    for item in items {
        let size = bytes(&item) + ELEMENT_BYTES;
        if !piece.is_empty() && used + size > max {
            pieces.push(std::mem::take(&mut piece));
            used = fixed;
        }
        used += size;
        piece.push(item);
    }
    if !piece.is_empty() || pieces.is_empty() {
        pieces.push(piece);
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::split_by;

    #[test]
    fn pieces_are_as_large_as_may_be() {
        let pieces = |sizes: &[usize], max| split_by(sizes.to_vec(), 10, max, |size| *size);
        assert_eq!(pieces(&[], 100), [[0usize; 0]]);
        assert_eq!(pieces(&[20, 20, 20], 100), [vec![20, 20, 20]]);
        assert_eq!(pieces(&[20, 20, 20], 87), [vec![20, 20], vec![20]]);
        assert_eq!(pieces(&[500, 1, 500], 100), [[500], [1], [500]]);
    }
}
