//! Writes the rows of a block again as Tempo lays them out, with another writer than Vivace's.
//!
//! Encoding and codec of each leaf are those of a block that Tempo has written. Pages are of version 2 and end at 256 KiB of what Tempo holds in
//! memory for them: values or codes, and a byte for each level. Unlike Tempo's they have no checksums.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use parquet::basic::{Encoding, Type};
use parquet::column::reader::{ColumnReader, get_typed_column_reader};
use parquet::column::writer::{ColumnCloseResult, get_column_writer, get_typed_column_writer};
use parquet::data_type::{BoolType, ByteArrayType, DataType, DoubleType, Int32Type, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::file::writer::{SerializedFileWriter, SerializedPageWriter, TrackedWrite};

use super::Error;
use super::bucket::Bucket;

const PAGE_BYTES: usize = 256 << 10;
/// Rows that are copied at once.
const ROWS: usize = 16;

/// Every block of a local bucket, in its place. No server may run on it.
pub fn rewrite(folder: &Path) -> Result<(), Error> {
    let tempos = Bucket::read(&vivace_test_data::conformance().join("blocks/vParquet5"))?;
    let model = tempos
        .data
        .first()
        .ok_or_else(|| Error::Failed("no block of Tempo".into()))?;
    for data in Bucket::read(folder)?.data {
        let failed = |error| Error::Failed(format!("{}: {error}", data.display()));
        block(&data, model).map_err(failed)?;
    }
    Ok(())
}

fn block(data: &Path, model: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let model = SerializedFileReader::new(File::open(model)?)?;
    let bytes = rows(data, model.metadata().row_group(0))?;
    let path = data.with_file_name("meta.json");
    let mut meta: serde_json::Value = serde_json::from_slice(&fs::read(&path)?)?;
    let &[a, b, c, d, ..] = bytes.last_chunk::<8>().ok_or("no footer")?;
    meta["size"] = bytes.len().into();
    meta["footerSize"] = u32::from_le_bytes([a, b, c, d]).into();
    fs::write(data, bytes)?;
    fs::write(path, meta.to_string())?;
    // Tempo writes no sidecars, and the tenant's indexes have the old sizes.
    for (folder, prefix) in data.ancestors().skip(1).zip(["sidecar-", "index."]) {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(prefix) {
                fs::remove_file(entry.path())?;
            }
        }
    }
    Ok(())
}

fn rows(data: &Path, model: &RowGroupMetaData) -> Result<Vec<u8>, ParquetError> {
    let old = SerializedFileReader::new(File::open(data)?)?;
    let schema = old
        .metadata()
        .file_metadata()
        .schema_descr()
        .root_schema_ptr();
    let mut new = SerializedFileWriter::new(Vec::new(), schema, Arc::default())?;
    for group in 0..old.num_row_groups() {
        let (old, mut new) = (old.get_row_group(group)?, new.next_row_group()?);
        for (leaf, chunk) in old.metadata().columns().iter().enumerate() {
            let mut models = model.columns().iter();
            let model = models.find(|model| model.column_path() == chunk.column_path());
            let properties = properties(chunk, old.metadata().num_rows(), model.unwrap_or(chunk));
            let copy = match chunk.column_type() {
                Type::BOOLEAN => copy::<BoolType>,
                Type::INT32 => copy::<Int32Type>,
                Type::INT64 => copy::<Int64Type>,
                Type::DOUBLE => copy::<DoubleType>,
                _ => copy::<ByteArrayType>,
            };
            let (bytes, closed) = copy(old.get_column_reader(leaf)?, chunk, properties)?;
            new.append_column(&bytes::Bytes::from(bytes), closed)?;
        }
        new.close()?;
    }
    new.into_inner()
}

fn properties(
    chunk: &ColumnChunkMetaData,
    rows: i64,
    model: &ColumnChunkMetaData,
) -> WriterProperties {
    let has = |encoding: &Encoding| model.encodings().any(|one| one == *encoding);
    let has_dictionary = has(&Encoding::RLE_DICTIONARY);
    let others = [
        Encoding::DELTA_BINARY_PACKED,
        Encoding::DELTA_LENGTH_BYTE_ARRAY,
    ];
    let is_repeated = chunk.column_descr().max_rep_level() > 0;
    let nulls = chunk
        .statistics()
        .and_then(|known| known.null_count_opt())
        .unwrap_or(0);
    let slots = chunk.num_values() as usize;
    let of_value = match chunk.column_type() {
        Type::BOOLEAN => 0,
        Type::INT32 => 4,
        _ if has_dictionary => 4,
        _ => 8,
    };
    let bytes =
        slots * 2 * usize::from(is_repeated) + slots.saturating_sub(nulls as usize) * of_value;
    WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_2_0)
        .set_compression(model.compression())
        .set_dictionary_enabled(has_dictionary)
        .set_dictionary_page_size_limit(usize::MAX)
        .set_encoding(others.into_iter().find(has).unwrap_or(Encoding::PLAIN))
        .set_data_page_size_limit(PAGE_BYTES)
        .set_data_page_row_count_limit((rows as usize * PAGE_BYTES / bytes.max(1)).max(1))
        // This writer's column index is wrong for repeated leaves.
        .set_statistics_enabled(match is_repeated {
            true => EnabledStatistics::Chunk,
            false => EnabledStatistics::Page,
        })
        .build()
}

fn copy<T: DataType>(
    reader: ColumnReader,
    chunk: &ColumnChunkMetaData,
    properties: WriterProperties,
) -> Result<(Vec<u8>, ColumnCloseResult), ParquetError> {
    let mut reader = get_typed_column_reader::<T>(reader);
    let mut out = TrackedWrite::new(Vec::new());
    let pages = Box::new(SerializedPageWriter::new(&mut out));
    let writer = get_column_writer(chunk.column_descr_ptr(), Arc::new(properties), pages);
    let mut writer = get_typed_column_writer::<T>(writer);
    loop {
        let (mut def, mut rep, mut values) = (Vec::new(), Vec::new(), Vec::new());
        if reader
            .read_records(ROWS, Some(&mut def), Some(&mut rep), &mut values)?
            .0
            == 0
        {
            let closed = writer.close()?;
            return Ok((out.into_inner()?, closed));
        }
        let [def, rep] = [&def, &rep].map(|levels| (!levels.is_empty()).then_some(&levels[..]));
        writer.write_batch(&values, def, rep)?;
    }
}
