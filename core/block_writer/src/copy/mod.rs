//! Rows of other blocks become rows of a new one, leaf by leaf. Only of traces that several blocks have it is looked at what they mean.

mod block;
mod gather;
mod group;
mod layout;
mod leaf;
mod pages;
mod places;
mod shared;
mod values;
mod weight;

use layout::Layout;

pub use block::{BlockCopier, CopiedRow};
