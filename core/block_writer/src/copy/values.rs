//! What is taken over from a column of another block.

use std::ops::Range;

use vivace_block_reader::{Column, Dictionary, Values as Read};
use vivace_pause::Pacer;

use crate::column::{
    Booleans, ByteArrays, CopiedTexts, Doubles, Integers, Numbered, Numbers, Values,
};

/// Values that come from another block. A column always has the type that the schema gives its leaf.
pub(super) trait Copies: Values {
    /// Whether values are looked up before they are copied.
    const ARE_TEXTS: bool = false;

    /// A value that waits to be copied by its index.
    type Value<'c>;

    /// A column that values will come from.
    fn begin(&mut self, _source: usize, _column: &Column) {}

    /// Values that will be copied into the page.
    fn expect(&mut self, _source: usize, _column: &Column, _range: Range<usize>) {}

    /// Looks up what is expected.
    async fn look_up(&mut self, _pause: &mut Pacer) {}

    fn copy(&mut self, source: usize, column: &Column, range: Range<usize>);

    /// Appends all values of a column, which were expected, to `all`.
    fn list<'c>(&mut self, source: usize, column: &'c Column, all: &mut Vec<Self::Value<'c>>);

    /// Copies those with these indexes.
    fn gather(&mut self, all: &[Self::Value<'_>], indexes: &[u32]);
}

/// Of leaves whose values are taken over as they are, or with another sign. Shared traces have many ranges of one value.
macro_rules! copies {
    ($($values:ty: $read:ident($value:ty) => $convert:expr;)*) => {
        $(impl Copies for $values {
            type Value<'c> = $value;

            fn list(&mut self, _: usize, column: &Column, all: &mut Vec<$value>) {
                if let Read::$read(values) = &column.values {
                    all.extend_from_slice(values);
                }
            }

            fn gather(&mut self, all: &[$value], indexes: &[u32]) {
                self.extend(indexes.iter().map(|index| $convert(all[*index as usize])));
            }

            #[inline]
            fn copy(&mut self, _: usize, column: &Column, range: Range<usize>) {
                if let Read::$read(values) = &column.values {
                    match &values[range] {
                        [value] => self.push($convert(*value)),
                        values => self.extend(values.iter().copied().map($convert)),
                    }
                }
            }
        })*
    };
}

copies! {
    Numbers<i32>: I32(i32) => std::convert::identity;
    Numbers<u32>: I32(i32) => i32::cast_unsigned;
    Numbers<u64>: I64(i64) => i64::cast_unsigned;
    Integers: I64(i64) => std::convert::identity;
    Numbered: I64(i64) => std::convert::identity;
    Doubles: F64(f64) => std::convert::identity;
    Booleans: Bool(bool) => std::convert::identity;
}

impl Copies for ByteArrays {
    type Value<'c> = &'c [u8];

    fn list<'c>(&mut self, _: usize, column: &'c Column, all: &mut Vec<&'c [u8]>) {
        all.extend((0..column.values.len()).map(|value| column.text(value)));
    }

    fn gather(&mut self, all: &[&[u8]], indexes: &[u32]) {
        for index in indexes {
            // Ids of spans are copied without a call.
            match <&[u8; 8]>::try_from(all[*index as usize]) {
                Ok(id) => self.push(id),
                Err(_) => self.push(all[*index as usize]),
            }
        }
    }

    #[inline]
    fn copy(&mut self, _: usize, column: &Column, range: Range<usize>) {
        match (&column.values, column.dictionary.as_deref()) {
            (Read::Bytes(values), _) if range.len() == 1 => {
                self.push(values.get(range.start).unwrap_or_default());
            }
            (Read::Bytes(values), _) => {
                if let Some((data, lengths)) = values.several(range) {
                    self.extend(data, lengths);
                }
            }
            (Read::Codes(codes), Some(Dictionary::Bytes(dictionary))) => {
                for code in &codes[range] {
                    self.push(dictionary.get(*code).unwrap_or_default());
                }
            }
            _ => {}
        }
    }
}

impl Copies for CopiedTexts {
    const ARE_TEXTS: bool = true;

    type Value<'c> = u32;

    fn list(&mut self, source: usize, column: &Column, all: &mut Vec<u32>) {
        self.list_with(all, |texts| {
            Copies::copy(texts, source, column, 0..column.values.len());
        });
    }

    fn gather(&mut self, all: &[u32], indexes: &[u32]) {
        self.extend_listed(indexes.iter().map(|index| all[*index as usize]));
    }

    fn begin(&mut self, source: usize, column: &Column) {
        if let Some(dictionary) = &column.dictionary {
            self.begin(source, dictionary);
        }
    }

    #[inline]
    fn expect(&mut self, source: usize, column: &Column, range: Range<usize>) {
        if let Read::Codes(codes) = &column.values {
            self.expect(source, &codes[range]);
        }
    }

    async fn look_up(&mut self, pause: &mut Pacer) {
        self.look_up(pause).await;
    }

    #[inline]
    fn copy(&mut self, source: usize, column: &Column, range: Range<usize>) {
        match &column.values {
            Read::Codes(codes) => self.extend(source, &codes[range]),
            Read::Bytes(values) => self.extend_plain(values, range),
            _ => {}
        }
    }
}
