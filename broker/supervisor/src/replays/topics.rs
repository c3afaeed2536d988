//! The topics and partitions that a replay names, and whether they exist.

/// The topics of a replay.
#[derive(Debug, PartialEq, Eq)]
pub struct ReplayTopics {
    /// The topic whose records are copied.
    pub source: String,
    /// `None` if the copies go to another cluster.
    pub target: Option<String>,
    /// Whether to create the target if it does not exist.
    pub creates_target: bool,
    /// The source partitions that are named in the options.
    partitions: Vec<i32>,
}

impl ReplayTopics {
    /// Reads the arguments of a replay's process.
    pub(super) fn of(arguments: &[String]) -> Self {
        let values = |option| {
            arguments
                .iter()
                .filter_map(move |argument| argument.strip_prefix(option))
        };
        let targets_other_cluster = values("--target-bootstrap=").next().is_some();
        let lists = ["--partition=", "--from-offset=", "--until-offset="].into_iter();
        let items = lists.flat_map(values).flat_map(|list| list.split(','));
        Self {
            source: arguments.last().cloned().unwrap_or_default(),
            target: values("--to=")
                .find(|_| !targets_other_cluster)
                .map(str::to_owned),
            creates_target: values("--create-target").next().is_some(),
            partitions: items
                .filter_map(|item| item.split(':').next()?.parse().ok())
                .collect(),
        }
    }

    /// Checks the topics. `partition_count` returns the number of partitions of a topic that exists.
    pub(super) fn check(
        &self,
        partition_count: impl Fn(&str) -> Option<usize>,
    ) -> Result<(), String> {
        let source = &self.source;
        let source_count =
            partition_count(source).ok_or_else(|| format!("there is no topic {source}"))?;
        let exists =
            |partition: i32| usize::try_from(partition).is_ok_and(|index| index < source_count);
        if let Some(unknown) = self
            .partitions
            .iter()
            .find(|partition| !exists(**partition))
        {
            return Err(format!("topic {source} has no partition {unknown}"));
        }
        let Some(target) = &self.target else {
            return Ok(());
        };
        match partition_count(target) {
            None if !self.creates_target => Err(format!(
                "there is no topic {target}: create it, or add --create-target"
            )),
            Some(target_count) if target_count < source_count => Err(format!(
                "topic {target} has {target_count} partitions, and needs the {source_count} of {source}"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(words: &str) -> ReplayTopics {
        ReplayTopics::of(&words.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn the_topics_are_those_of_the_process() {
        let check = |words: &str, expected: (&str, Option<&str>, bool)| {
            let topics = of(words);
            let target = topics.target.as_deref();
            assert_eq!((&*topics.source, target, topics.creates_target), expected);
        };
        check("--to=b --name=x -- a", ("a", Some("b"), false));
        check("--to=b --create-target -- a", ("a", Some("b"), true));
        check("--to=b --target-bootstrap=c:1 -- a", ("a", None, false));
    }

    #[test]
    fn topics_and_partitions_must_exist() {
        let check = |words: &str, expected: &str| {
            let checked = of(words).check(|topic| topic.parse().ok());
            let reason = checked.err().unwrap_or_default();
            assert_eq!(reason.split(':').next(), Some(expected), "{words}");
        };
        check("--to=2 --partition=0,1 -- 2", "");
        check("--to=b --create-target -- 2", "");
        check("--to=b --target-bootstrap=c:1 -- 2", "");
        check("--to=2 -- a", "there is no topic a");
        check("--to=b -- 2", "there is no topic b");
        check("--to=2 --partition=0,2 -- 2", "topic 2 has no partition 2");
        check(
            "--to=2 --from-offset=5:0 -- 2",
            "topic 2 has no partition 5",
        );
        check(
            "--to=2 -- 3",
            "topic 2 has 2 partitions, and needs the 3 of 3",
        );
    }
}
