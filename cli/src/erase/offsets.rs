//! Reads the file of `klamm erase --offsets`, which is usually the result of a query on the topic's table.

use csv::StringRecord;
use klamm_admin_api::job::ErasureRequest;

/// Parses CSV into pairs of partition and offset.
///
/// A header may name the columns `kafka_partition` and `kafka_offset`, with or without the prefix. A file without a
/// header must have exactly these two columns.
pub(super) fn parse(text: &str) -> Result<Vec<(i32, i64)>, String> {
    let reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .trim(csv::Trim::All)
        .delimiter(detect_delimiter(text))
        .from_reader(text.as_bytes());
    let mut records = Vec::new();
    let mut header = None;
    for row in reader.into_records() {
        let row = row.map_err(|error| error.to_string())?;
        if row.iter().all(str::is_empty) {
            continue;
        }
        if header.is_none()
            && let Some(columns) = Columns::from_header(&row)
        {
            header = Some(columns);
            continue;
        }
        let Some(record) = header.unwrap_or(Columns::WITHOUT_HEADER).read(&row) else {
            let line = row.position().map_or(0, csv::Position::line);
            return Err(format!(
                "line {line} is not a partition and an offset, or a header with kafka_partition and kafka_offset"
            ));
        };
        records.push(record);
        if records.len() > ErasureRequest::RECORDS_MAX {
            return Err(format!(
                "it has more than {} records: split it",
                ErasureRequest::RECORDS_MAX
            ));
        }
    }
    match records.is_empty() {
        true => Err("it has no records".to_owned()),
        false => Ok(records),
    }
}

fn detect_delimiter(text: &str) -> u8 {
    let first_line = text
        .lines()
        .find(|line| !line.trim().is_empty())
        .unwrap_or_default();
    b",;\t|"
        .iter()
        .copied()
        .find(|delimiter| first_line.as_bytes().contains(delimiter))
        .unwrap_or(b',')
}

/// The layout of a row.
#[derive(Clone, Copy)]
struct Columns {
    partition_index: usize,
    offset_index: usize,
    count: usize,
}

impl Columns {
    const WITHOUT_HEADER: Self = Self {
        partition_index: 0,
        offset_index: 1,
        count: 2,
    };

    fn from_header(row: &StringRecord) -> Option<Self> {
        let index_of = |name: &str| {
            row.iter()
                .position(|heading| heading.to_lowercase().trim_start_matches("kafka_") == name)
        };
        Some(Self {
            partition_index: index_of("partition")?,
            offset_index: index_of("offset")?,
            count: row.len(),
        })
    }

    fn read(self, row: &StringRecord) -> Option<(i32, i64)> {
        // An offset that is written as `1,002` must not erase the record at offset 1.
        if row.len() != self.count {
            return None;
        }
        let partition: i32 = row.get(self.partition_index)?.parse().ok()?;
        let offset: i64 = row.get(self.offset_index)?.parse().ok()?;
        (partition >= 0 && offset >= 0).then_some((partition, offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_may_come_from_any_engine_or_spreadsheet() {
        for text in [
            "1,20\n0,3\n",
            "\"kafka_partition\",\"kafka_offset\"\r\n\"1\",\"20\"\r\n\r\n\"0\",\"3\"",
            "Offset;name;Partition\n20;\"a;b\";1\n3;;0\n;;\n",
            "1\t20\n 0 \t 3\n",
        ] {
            assert_eq!(parse(text), Ok(vec![(1, 20), (0, 3)]), "{text}");
        }
    }

    #[test]
    fn anything_that_could_mean_other_records_is_refused() {
        for text in [
            "",
            "partition,offset\n",
            "1,2,3\n",
            "1\n",
            "1,-2\n",
            "a,b\n1,2\n",
            "1,1.2e9\n",
            "partition,offset\n0,1,002\n",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
