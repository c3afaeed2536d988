//! Finds the route for a method and a path in a table.

use std::collections::BTreeMap;

use hyper::Method;

/// Stands for an empty segment, which `matchit` never matches. No path can contain it.
const EMPTY: &str = " ";

/// A table of routes, each with a pattern such as `GET /topics/{topic}`.
///
/// `{name}` matches one segment and `{*name}` the rest of the path, even if they are empty. `GET`
/// includes `HEAD`, and `ANY` stands for all methods.
pub struct Router<T>(matchit::Router<Resource<T>>);

/// The routes of one path.
struct Resource<T> {
    methods: Vec<(&'static str, T)>,
    /// Whether the pattern has a `{*name}`.
    is_prefix: bool,
}

/// The name of each placeholder in a pattern, with its part of the path, which is not decoded.
pub type Segments<'a> = Vec<(&'a str, String)>;

/// Why there is no route.
#[derive(Debug, PartialEq, Eq)]
pub enum NoRoute {
    /// The path is unknown, or matches only a `{*name}` pattern for another method.
    Path,
    /// The path supports only these methods, in the form of the header `Allow`.
    Method(String),
}

impl<T> Router<T> {
    /// Builds the table.
    ///
    /// # Panics
    /// A pattern is invalid, or in conflict with another.
    pub fn new(routes: impl IntoIterator<Item = (&'static str, T)>) -> Self {
        let mut paths: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (pattern, route) in routes {
            let (method, path) = pattern.split_once(' ').expect("a method and a path");
            paths.entry(path).or_default().push((method, route));
        }
        let mut router = matchit::Router::new();
        for (path, methods) in paths {
            let is_prefix = path.contains("{*");
            router
                .insert(mark_empty_segments(path), Resource { methods, is_prefix })
                .expect("tests use each table");
        }
        Self(router)
    }

    /// The route of a request.
    pub fn find(&self, method: &Method, path: &str) -> Result<(&T, Segments<'_>), NoRoute> {
        let method = match method.as_str() {
            "HEAD" => "GET",
            other => other,
        };
        let path = mark_empty_segments(path);
        let found = self.0.at(&path).map_err(|_| NoRoute::Path)?;
        let Resource { methods, is_prefix } = found.value;
        match methods
            .iter()
            .find(|(name, _)| [method, "ANY"].contains(name))
        {
            Some((_, route)) => {
                let segments = found.params.iter();
                let segments = segments.map(|(name, text)| (name, text.replace(EMPTY, "")));
                Ok((route, segments.collect()))
            }
            None if *is_prefix => Err(NoRoute::Path),
            None => {
                let names: Vec<_> = methods.iter().map(|(name, _)| *name).collect();
                Err(NoRoute::Method(
                    names.join(", ").replace("GET", "GET, HEAD"),
                ))
            }
        }
    }
}

fn mark_empty_segments(path: &str) -> String {
    let segments: Vec<_> = path
        .split('/')
        .map(|segment| if segment.is_empty() { EMPTY } else { segment })
        .collect();
    segments.join("/")
}
