//! Blocks of a process that has live data only.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_block::{BlockMeta, Countable};
use vivace_querier::{BlockSource, ObjectPart, ObjectReadError};

/// There are none: whoever asks a live store names the blocks of nobody.
pub struct NoBlocks;

const WHY: &str = "a live store does not read blocks: send the request to a querier";

impl BlockSource for NoBlocks {
    fn of_tenant(&self, _: &str) -> Result<Arc<[Arc<BlockMeta>]>, String> {
        Err(WHY.to_owned())
    }

    fn countable(&self, _: &str) -> Result<Countable, String> {
        Err(WHY.to_owned())
    }

    fn is_gone<'a>(&'a self, _: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async { false }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        _: &'a str,
        _: ObjectPart,
    ) -> LocalBoxFuture<'a, Result<Bytes, ObjectReadError>> {
        let error = ObjectReadError::Other {
            text: WHY.to_owned(),
            retryable: false,
        };
        async { Err(error) }.boxed_local()
    }
}
