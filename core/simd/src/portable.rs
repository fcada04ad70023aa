//! The loops for any CPU.

#[inline]
fn bitmap<T: Copy>(values: &[T], is: impl Fn(T) -> bool) -> Vec<u64> {
    let word = |values: &[T]| {
        values
            .iter()
            .rfold(0, |word, &value| word << 1 | u64::from(is(value)))
    };
    values.chunks(64).map(word).collect()
}

pub fn between(values: &[u64], first: u64, more: u64) -> Vec<u64> {
    bitmap(values, |value| value.wrapping_sub(first) <= more)
}

pub fn equal(values: &[u8], wanted: u8) -> Vec<u64> {
    bitmap(values, |value| value == wanted)
}

pub fn equal_codes(codes: &[u32], wanted: u32) -> Vec<u64> {
    bitmap(codes, |code| code == wanted)
}

pub fn look_up(numbers: &[u32], set: &[u64]) -> Vec<u64> {
    bitmap(numbers, |number| {
        let word = set.get(number as usize / 64);
        word.is_some_and(|word| word >> (number % 64) & 1 == 1)
    })
}

#[inline]
pub fn wide<T>(work: impl FnOnce() -> T) -> T {
    work()
}
