//! Converts the options of a replay to and from a JSON object, in which brokers receive and store
//! it.
//!
//! Each field has the name of an option, with `_` instead of `-`. Its value is what one would type:
//! a string or number, a list for repeatable options, or `true` for an option without a value.

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use klamm_view::time;
use serde_json::{Map, Value};

use super::options::Options;
use crate::position;

/// See the [module](self).
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request(Map<String, Value>);

/// The arguments with which this program runs a replay that was requested from the brokers.
///
/// `request` is the JSON object, `bootstrap` the address of the brokers.
///
/// # Errors
/// The object is not a valid replay. The text is for the sender.
pub fn replay_arguments(request: &str, bootstrap: &str) -> Result<Vec<String>, String> {
    let request = match serde_json::from_str(request) {
        Ok(Value::Object(fields)) => Request(fields),
        Ok(_) => return Err("the request must be a JSON object".to_owned()),
        Err(error) => return Err(format!("the request is not valid JSON: {error}")),
    };
    if let Some((name, _)) = request.relative_times().next() {
        return Err(format!(
            "{name} must be a date or milliseconds since 1970: a replay that continues needs the same range"
        ));
    }
    let words = request.to_arguments()?;
    let command = Options::augment_args(Command::new("replay").no_binary_name(true));
    let options = command
        .try_get_matches_from(&words)
        .and_then(|matches| Options::from_arg_matches(&matches));
    let options = options.map_err(|error| reason(&error))?;
    options.check().map_err(|error| error.to_string())?;
    let fixed = ["replay", "run", "--led", "--output=json"].map(str::to_owned);
    let mut command_line = Vec::from(fixed);
    command_line.push(format!("--bootstrap={bootstrap}"));
    command_line.extend(words);
    Ok(command_line)
}

/// The text of a command line error in one line, without the usage hints.
fn reason(error: &clap::Error) -> String {
    let text = error.to_string();
    let lines = text.lines().take_while(|line| !line.is_empty());
    let lines: Vec<_> = lines.map(str::trim).collect();
    lines.join(" ").trim_start_matches("error: ").to_owned()
}

fn arguments() -> Vec<Arg> {
    let command = Options::augment_args(Command::new("replay"));
    command.get_arguments().cloned().collect()
}

fn field_name(argument: &Arg) -> String {
    let name = argument.get_long().unwrap_or(argument.get_id().as_str());
    name.replace('-', "_")
}

impl Request {
    /// The fields with relative times such as `10m`, each with the timestamp that it stands for at this moment.
    fn relative_times(&self) -> impl Iterator<Item = (&'static str, i64)> {
        ["from", "until"].into_iter().filter_map(|name| {
            let value = self.0.get(name)?;
            let text = value.get(0).unwrap_or(value).as_str()?;
            let millis = position::time(text).ok()?;
            time::parse(text).is_err().then_some((name, millis))
        })
    }

    /// The arguments as one would type them.
    fn to_arguments(&self) -> Result<Vec<String>, String> {
        let mut fields = self.0.clone();
        let mut words = Vec::new();
        let mut positionals = Vec::new();
        for argument in arguments() {
            let name = field_name(&argument);
            let Some(value) = fields.remove(&name) else {
                continue;
            };
            let is_switch = matches!(argument.get_action(), ArgAction::SetTrue);
            let values = match value {
                Value::Array(values) => values,
                value => vec![value],
            };
            for value in values {
                match (argument.get_long(), value) {
                    (Some(_), Value::Bool(false)) if is_switch => {}
                    (Some(long), Value::Bool(true)) if is_switch => words.push(format!("--{long}")),
                    (Some(long), value) if !is_switch => {
                        words.push(format!("--{long}={}", text(&name, value)?));
                    }
                    (None, value) => positionals.push(text(&name, value)?),
                    _ => return Err(format!("{name} must be true or false")),
                }
            }
        }
        if let Some((unknown, _)) = fields.iter().next() {
            let known: Vec<_> = arguments().iter().map(field_name).collect();
            return Err(format!(
                "unknown field {unknown}; known fields are {}",
                known.join(", ")
            ));
        }
        words.push("--".to_owned());
        words.append(&mut positionals);
        Ok(words)
    }
}

fn text(name: &str, value: Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Number(number) => Ok(number.to_string()),
        _ => Err(format!("{name} must be a string or a number")),
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Value::Object(self.0.clone()).fmt(f)
    }
}

/// On the command line, a request has the same arguments as [`Options`].
impl Args for Request {
    fn augment_args(command: Command) -> Command {
        Options::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Options::augment_args_for_update(command)
    }
}

impl FromArgMatches for Request {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let typed = arguments().into_iter().filter_map(|argument| {
            let id = argument.get_id().as_str();
            let is_typed = matches.value_source(id) == Some(ValueSource::CommandLine);
            let typed = matches.get_raw(id).into_iter().flatten();
            let mut typed = typed.map(|text| Value::from(text.to_string_lossy()));
            let value = match argument.get_action() {
                ArgAction::SetTrue => Some(Value::Bool(true)),
                ArgAction::Append => Some(typed.collect()),
                _ => typed.next(),
            };
            Some((field_name(&argument), value.filter(|_| is_typed)?))
        });
        let mut request = Self(typed.collect());
        // Store absolute times, so that a resumed replay has the same range.
        for (name, millis) in request.relative_times().collect::<Vec<_>>() {
            request
                .0
                .insert(name.to_owned(), time::format(millis).into());
        }
        Ok(request)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPED: &str = "orders --to again --name x --from 2026-12-18T18:00:00Z --partition 0,2 \
        --header a=b --header c=d --rate 100 --create-target";

    fn of_typed(text: &str) -> Request {
        let command = Request::augment_args(Command::new("replay").no_binary_name(true));
        let matches = command.try_get_matches_from(text.split_whitespace());
        Request::from_arg_matches(&matches.expect("valid")).expect("valid")
    }

    #[test]
    fn a_replay_request_round_trips_to_the_same_arguments() {
        let request = of_typed(TYPED);
        let expected = serde_json::json!({
            "topic": "orders", "to": "again", "name": "x", "from": "2026-12-18T18:00:00Z",
            "partition": ["0", "2"], "header": ["a=b", "c=d"], "rate": "100", "create_target": true,
        });
        assert_eq!(Value::Object(request.0.clone()), expected);
        let words = replay_arguments(&request.to_string(), "here:1").expect("valid");
        assert_eq!(
            words[..5],
            [
                "replay",
                "run",
                "--led",
                "--output=json",
                "--bootstrap=here:1"
            ]
        );
        assert_eq!(of_typed(&words[5..].join(" ")), request);
    }

    #[test]
    fn a_stored_replay_has_no_time_that_depends_on_now() {
        let typed = of_typed("a --to b --name x --from -10m");
        assert!(time::parse(typed.0["from"].as_str().expect("a string")).is_ok());
        let sent = r#"{"topic": "a", "to": "b", "name": "x", "from": "10m"}"#;
        assert!(replay_arguments(sent, "here:1").is_err_and(|why| why.contains("must be a date")));
    }

    #[test]
    fn invalid_replays_are_refused_with_a_reason() {
        let check = |request: &str, expected: &str| {
            let refused = replay_arguments(request, "here:1").expect_err("it is none");
            assert!(refused.contains(expected), "{refused}");
        };
        check("[]", "JSON object");
        check("{", "not valid JSON");
        check(r#"{"topic": "a", "to": "b"}"#, "--name");
        check(
            r#"{"topic": "a", "to": "a", "name": "x"}"#,
            "--allow-same-topic",
        );
        check(
            r#"{"topic": "a", "to": "b", "name": "x", "from": "2026-12-19", "until": "2026-12-18"}"#,
            "is before --from",
        );
        check(
            r#"{"topic": "a", "to": "b", "name": "x", "from_offset": "0:5", "until_offset": "0:4"}"#,
            "in partition 0",
        );
        check(r#"{"topic": "a", "to": "b", "name": "x/y"}"#, "letters");
        check(
            r#"{"topic": "a", "to": "b", "name": "x", "key": "("}"#,
            "--key",
        );
        check(
            r#"{"topic": "a", "to": "b", "name": "x", "output": "json"}"#,
            "unknown field output",
        );
        check(
            r#"{"topic": "a", "to": "b", "name": "x", "create_target": "yes"}"#,
            "true or false",
        );
        check(
            r#"{"topic": "a", "to": {}, "name": "x"}"#,
            "a string or a number",
        );
    }
}
