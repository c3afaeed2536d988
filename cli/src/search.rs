//! `klamm search`: lets a broker search a topic, and prints the matches while they arrive.
//!
//! The broker filters, so only matches cross the network. The command is a client of the HTTP API,
//! and finds the same records as the console.

mod session;
mod stream;

use clap::Args;
use klamm_model::SeekPosition;

use self::session::Session;
use self::stream::Stream;
use crate::admin::{AddressOrigin, Client, HttpOptions, http_port, percent_encoded, with_query};
use crate::consume::Template;
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::isolation::Isolation;
use crate::output::Printer;
use crate::position;

/// `klamm search`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Search {
    #[command(flatten)]
    address_origin: AddressOrigin,
    /// The topic to search
    topic: String,
    /// Only records with exactly this key
    #[arg(short, long, allow_hyphen_values = true)]
    key: Option<String>,
    /// Only records with this text in key, value or headers, in any case
    #[arg(short, long, allow_hyphen_values = true)]
    text: Option<String>,
    /// Only records for which this expression is true, such as 'value.total > 100'
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// Where to start: beginning, end, an offset, -N for the last N offsets of each partition, a time
    /// such as 2026-11-25T10:00:00Z, or 10m for ten minutes ago [default: beginning]
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true, value_parser = position::parse)]
    from: Option<SeekPosition>,
    /// Only records before this offset, or with a timestamp before this time [default: the current
    /// end]
    #[arg(
        long,
        value_name = "POSITION",
        conflicts_with = "follow",
        allow_hyphen_values = true, value_parser = position::parse)]
    until: Option<SeekPosition>,
    /// How long after its timestamp a record may have been written, such as 10m. With this limit,
    /// the search does not have to read all records after the time in --until
    #[arg(long, value_name = "DURATION", requires = "until")]
    late_by: Option<String>,
    /// Search only these partitions, such as 0,2
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<u32>,
    /// Continue with new records until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Search each partition from its end, and print its newest matches first
    #[arg(long, conflicts_with = "follow")]
    newest_first: bool,
    /// Stop after this many matches
    #[arg(short = 'n', long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Continue an earlier search with the same conditions; overrides --from, --until and
    /// --partition
    #[arg(long, allow_hyphen_values = true, overrides_with = "cursor")]
    cursor: Option<String>,
    /// Print values with a schema (Avro, Protobuf) and those of __consumer_offsets as JSON
    #[arg(long)]
    decode: bool,
    /// Whether to include the records of open and aborted transactions (read_uncommitted)
    #[arg(long, value_enum, default_value = "read_committed")]
    isolation: Isolation,
    /// Format of a printed record: %s value, %k key, %h headers, %t topic, %p partition, %o offset,
    /// %T timestamp in ms, %D date, %% a percent sign; \n \t \0
    #[arg(short, long, default_value = r"%s\n")]
    format: Template,
    /// The HTTP port (klamm.http.listeners) of any broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS [default: discovered through --bootstrap, or 127.0.0.1:8080]
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "KLAMM_HTTP",
        help_heading = "The brokers"
    )]
    http: Option<String>,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    options: HttpOptions,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm search orders --key 4711\n  \
    klamm search orders --text timeout --from 2026-11-25T10:00:00Z --limit 10\n  \
    klamm search orders --filter 'value.customer.id > 5 && headers.type ~ \"order.*\"'\n  \
    klamm search orders --from -5 --follow --decode --format '%D %p:%o %k %s\\n'\n\n\
    Filters compare key, value, value.a.b[0], headers.NAME, partition, offset or timestamp with a\n\
    JSON literal: == != < <= > >= contains, and ~ for a regular expression. && || ! ( ) combine\n\
    comparisons. After Ctrl-C or --limit, the command prints the --cursor with which to continue.";

impl Search {
    pub(crate) fn run(mut self) -> Result<(), CliError> {
        let port = http_port(self.http.as_ref(), self.address_origin, &self.options)?;
        self.http = Some(port.clone());
        // A search may take hours, so the timeout applies to each line instead.
        let client = Client::new(&self.options, std::slice::from_ref(&port), None)?;
        let interrupt = Interrupt::catch()?;
        let stream = Stream::open(client, port, self.path());
        Session::new(&self, Printer::new(self.options.output)).run(&stream, &interrupt)
    }

    /// The HTTP port, once it is found.
    fn port(&self) -> &str {
        self.http.as_deref().unwrap_or_default()
    }

    fn path(&self) -> String {
        let partitions: Vec<_> = self.partition.iter().map(u32::to_string).collect();
        let partitions = Some(partitions.join(",")).filter(|list| !list.is_empty());
        let limit = self.limit.map(|limit| limit.to_string());
        let [from, until] = [&self.from, &self.until].map(|bound| bound.map(position::format));
        let has_no_cursor = |_: &&str| self.cursor.is_none();
        let reads_uncommitted = self.isolation == Isolation::ReadUncommitted;
        let parameters = [
            ("events", Some("true")),
            ("from", from.as_deref().filter(has_no_cursor)),
            ("until", until.as_deref().filter(has_no_cursor)),
            ("late_by", self.late_by.as_deref().filter(has_no_cursor)),
            ("partition", partitions.as_deref().filter(has_no_cursor)),
            ("cursor", self.cursor.as_deref()),
            ("key", self.key.as_deref()),
            ("text", self.text.as_deref()),
            ("filter", self.filter.as_deref()),
            ("follow", self.follow.then_some("true")),
            ("order", self.newest_first.then_some("newest")),
            ("limit", limit.as_deref()),
            ("decode", self.decode.then_some("true")),
            ("isolation", reads_uncommitted.then_some("read_uncommitted")),
        ];
        let given = parameters
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        with_query(
            &format!("/v1/topics/{}/records", percent_encoded(&self.topic)),
            given,
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    pub(super) fn search(words: &[&str]) -> Search {
        let command = Search::augment_args(Command::new("klamm").no_binary_name(true));
        let matches = command.try_get_matches_from([&["t"], words].concat());
        Search::from_arg_matches(&matches.expect("valid")).expect("valid")
    }

    #[test]
    fn options_become_parameters() {
        let check = |words: &[&str], expected: &str| {
            let expected = format!("/v1/topics/t/records?events=true{expected}");
            assert_eq!(search(words).path(), expected);
        };
        check(&[], "");
        check(&["--from", "-5", "--follow"], "&from=-5&follow=true");
        check(&["-p", "0,2", "--key", "-1"], "&partition=0%2C2&key=-1");
        check(&["--text", "a+b &\u{fc}"], "&text=a%2Bb%20%26%C3%BC");
        check(
            &["--isolation", "read_uncommitted"],
            "&isolation=read_uncommitted",
        );
    }

    #[test]
    fn a_cursor_can_be_appended_to_the_earlier_command() {
        let words = [
            "--from=3",
            "--until=9",
            "-p=1",
            "-n=2",
            "--cursor=a",
            "--cursor=b",
        ];
        assert!(
            search(&words)
                .path()
                .ends_with("?events=true&cursor=b&limit=2")
        );
    }
}
