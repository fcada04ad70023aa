//! A value whose default does not mean the same as an equal value that the operator has set.

use crate::field::{Field, Reader, Secrets};
use crate::yaml::Node;

/// It is read and printed as its `value`.
#[derive(Clone, Copy, Debug)]
pub struct Defaulted<T> {
    pub value: T,
    /// No file or flag has set it.
    pub is_default: bool,
}

impl<T> Defaulted<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            value,
            is_default: true,
        }
    }
}

/// Compares what is printed.
impl<T: PartialEq> PartialEq for Defaulted<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Field> Field for Defaulted<T> {
    fn read(&mut self, node: &Node, reader: &mut Reader) {
        self.value.read(node, reader);
        self.is_default = false;
    }

    fn write(&self, secrets: Secrets) -> Node {
        self.value.write(secrets)
    }

    fn zero() -> Self {
        Self::new(T::zero())
    }

    fn kind() -> String {
        T::kind()
    }
}
