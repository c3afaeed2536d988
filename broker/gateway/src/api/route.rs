//! Finds the route for a method and a path.

use hyper::Method;
use percent_encoding::percent_decode_str;

use super::PREFIX;
use crate::error::ApiError;
use crate::input::{Parameters, bounded, malformed, number};

/// A request that the API can answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    Session(SessionAction),
    Caller(CallerRoute),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionAction {
    Show,
    SignIn,
    SignOut,
}

/// A request for which the caller has to be identified.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CallerRoute {
    Search(String),
    Download(RecordPart),
    Admin(AdminRoute),
    Json(JsonRoute),
}

/// The key or the value of one record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecordPart {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) is_key: bool,
}

/// A request that is passed on to admin ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AdminRoute {
    /// This broker answers it.
    Own,
    Table,
    Replays,
    /// Each broker answers for itself.
    OfEach,
}

/// A request whose response is one JSON object.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum JsonRoute {
    Topics,
    Topic(String),
    CreateTopic,
    DeleteTopic(String),
    Empty(String),
    Grow(String),
    Configure { topic: String, is_preview: bool },
    Produce(String),
    Groups { topic: Option<String> },
    Group(String),
    Reset(String),
    DeleteGroup(String),
    Transactions { topic: Option<String> },
    Users,
    SetPassword(String),
    DeleteUser(String),
    Acls,
    AddAcls,
    RemoveAcls,
}

impl Route {
    /// Takes the parameters that are part of the route.
    pub(super) fn find(
        method: &Method,
        path: &str,
        parameters: &mut Parameters,
    ) -> Result<Self, ApiError> {
        let method = match method.as_str() {
            "HEAD" => "GET",
            other => other,
        };
        let path = path.strip_prefix(PREFIX).ok_or_else(no_such_path)?;
        let segments: Vec<_> = path.trim_end_matches('/').split('/').collect();
        let admin = |route| CallerRoute::Admin(route);
        Ok(Self::Caller(match (method, &segments[..]) {
            ("GET", ["session"]) => return Ok(Self::Session(SessionAction::Show)),
            ("POST", ["session"]) => return Ok(Self::Session(SessionAction::SignIn)),
            ("DELETE", ["session"]) => return Ok(Self::Session(SessionAction::SignOut)),
            ("GET", ["topics", topic, "records"]) => CallerRoute::Search(decode(topic)?),
            (
                "GET",
                [
                    "topics",
                    topic,
                    "partitions",
                    index,
                    "records",
                    at,
                    part @ (KEY | VALUE),
                ],
            ) => CallerRoute::Download(RecordPart {
                topic: decode(topic)?,
                partition: number("the partition", index)?,
                offset: number("the offset", at)?,
                is_key: *part == KEY,
            }),
            (_, ["cluster", ..]) | ("GET", ["acls", "check"] | ["openapi.json"]) => {
                admin(AdminRoute::Own)
            }
            (_, ["replays", ..]) => admin(AdminRoute::Replays),
            ("GET", ["tables", _]) => admin(AdminRoute::Table),
            ("GET", ["archive" | "latency"]) => admin(AdminRoute::OfEach),
            _ => CallerRoute::Json(JsonRoute::find(method, &segments, parameters)?),
        }))
    }
}

const KEY: &str = "key";
const VALUE: &str = "value";

impl JsonRoute {
    fn find(method: &str, path: &[&str], parameters: &mut Parameters) -> Result<Self, ApiError> {
        let mut name = |segment: &str| match segment {
            "-" => bounded("name", parameters.text("name").unwrap_or("-".to_owned())),
            _ => decode(segment),
        };
        Ok(match (method, path) {
            ("GET", ["topics"]) => Self::Topics,
            ("POST", ["topics"]) => Self::CreateTopic,
            ("GET", ["topics", topic]) => Self::Topic(decode(topic)?),
            ("DELETE", ["topics", topic]) => Self::DeleteTopic(decode(topic)?),
            ("PUT", ["topics", topic, "partitions"]) => Self::Grow(decode(topic)?),
            ("PATCH", ["topics", topic, "configs"]) => Self::Configure {
                topic: decode(topic)?,
                is_preview: parameters.flag("preview")?,
            },
            ("POST", ["topics", topic, "records"]) => Self::Produce(decode(topic)?),
            ("DELETE", ["topics", topic, "records"]) => Self::Empty(decode(topic)?),
            ("GET", ["groups"]) => Self::Groups {
                topic: parameters.text("topic"),
            },
            ("GET", ["groups", group]) => Self::Group(name(group)?),
            ("DELETE", ["groups", group]) => Self::DeleteGroup(name(group)?),
            ("POST", ["groups", group, "reset"]) => Self::Reset(name(group)?),
            ("GET", ["transactions"]) => Self::Transactions {
                topic: parameters.text("topic"),
            },
            ("GET", ["users"]) => Self::Users,
            ("PUT", ["users", user]) => Self::SetPassword(name(user)?),
            ("DELETE", ["users", user]) => Self::DeleteUser(name(user)?),
            ("GET", ["acls"]) => Self::Acls,
            ("POST", ["acls"]) => Self::AddAcls,
            ("DELETE", ["acls"]) => Self::RemoveAcls,
            _ => return Err(methods(path).map_or_else(no_such_path, ApiError::Method)),
        })
    }
}

/// The methods of a path.
fn methods(path: &[&str]) -> Option<&'static str> {
    Some(match path {
        ["session" | "acls"] | ["topics", _, "records"] => "GET, HEAD, POST, DELETE",
        ["topics"] => "GET, HEAD, POST",
        ["topics" | "groups", _] => "GET, HEAD, DELETE",
        ["topics", _, "partitions"] => "PUT",
        ["topics", _, "configs"] => "PATCH",
        ["groups", _, "reset"] => "POST",
        ["users", _] => "PUT, DELETE",
        ["groups" | "transactions" | "users" | "archive" | "latency" | "openapi.json"]
        | ["tables", _]
        | ["acls", "check"]
        | ["topics", _, "partitions", _, "records", _, KEY | VALUE] => "GET, HEAD",
        _ => return None,
    })
}

fn decode(segment: &str) -> Result<String, ApiError> {
    let name = percent_decode_str(segment).decode_utf8();
    let name = name.map_err(|_| malformed("a name in the path is not UTF-8"))?;
    bounded("a name in the path", name.into_owned())
}

pub(crate) fn no_such_path() -> ApiError {
    ApiError::NotFound("no such path; the console is at /, and its API at /v1/topics".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(request: &str) -> Result<Route, String> {
        let (method, target) = request.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut parameters = Parameters::of(query).unwrap();
        let route = Route::find(&method.parse().unwrap(), path, &mut parameters);
        route.map_err(|error| error.to_string())
    }

    #[test]
    fn a_group_can_have_any_name() {
        for (segment, name) in [
            ("a%2Fb%20%F0%9F%98%80+", "a/b \u{1f600}+"),
            ("-?name=..", ".."),
            ("-", "-"),
        ] {
            let group = CallerRoute::Json(JsonRoute::Group(name.to_owned()));
            let found = find(&format!("GET /v1/groups/{segment}"));
            assert_eq!(found, Ok(Route::Caller(group)));
        }
    }

    #[test]
    fn the_error_for_a_wrong_request_says_what_is_wrong() {
        let long = format!("GET /v1/groups/{}", "a".repeat(40_000));
        for (request, expected) in [
            ("PUT /v1/topics", "only GET, HEAD, POST"),
            ("POST /v1/tables/firehose", "only GET, HEAD"),
            ("POST /v1/archive/verification", "no such path"),
            ("GET /v1/recovery", "no such path"),
            ("GET /v1/groups/%FF", "not UTF-8"),
            ("GET /v1/topics/t/partitions/0/records/-1/key", "from 0"),
            (&long, "longer than"),
        ] {
            let error = find(request).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
