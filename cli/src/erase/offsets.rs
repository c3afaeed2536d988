//! Reads a list of records, as a query of their table returns it.

use klamm_admin_api::job::ErasureRequest;

/// Parses CSV. A header names the columns `kafka_partition` and `kafka_offset`, also without `kafka_`; without
/// one, there are exactly these two.
pub(super) fn parse(text: &str) -> Result<Vec<(i32, i64)>, String> {
    let first = text
        .lines()
        .find(|line| !line.trim().is_empty())
        .unwrap_or_default();
    let delimiter = [b',', b';', b'\t', b'|']
        .into_iter()
        .find(|delimiter| first.as_bytes().contains(delimiter));
    let mut builder = csv::ReaderBuilder::new();
    builder
        .has_headers(false)
        .flexible(true)
        .trim(csv::Trim::All)
        .delimiter(delimiter.unwrap_or(b','));
    let (mut records, mut columns, mut width) = (Vec::new(), None, 2);
    for row in builder.from_reader(text.as_bytes()).into_records() {
        let row = row.map_err(|error| error.to_string())?;
        if row.iter().all(str::is_empty) {
            continue;
        }
        let find = |name: &str| {
            row.iter()
                .position(|heading| heading.to_lowercase().trim_start_matches("kafka_") == name)
        };
        if let (None, Some(named)) = (columns, find("partition").zip(find("offset"))) {
            (columns, width) = (Some(named), row.len());
            continue;
        }
        let record = (row.len() == width)
            .then_some(columns.unwrap_or((0, 1)))
            .and_then(|(partition, offset)| {
                Some((
                    row.get(partition)?.parse().ok()?,
                    row.get(offset)?.parse().ok()?,
                ))
            });
        let line = row.position().map_or(0, csv::Position::line);
        records.push(record.filter(|record: &(i32, i64)| record.0 >= 0 && record.1 >= 0).ok_or_else(|| {
            format!("line {line} is not a partition and an offset, or a header with kafka_partition and kafka_offset")
        })?);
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
