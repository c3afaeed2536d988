//! `#[test]` for `tests/process`, which has its own runner.
#![forbid(unsafe_code)]

use proc_macro::TokenStream;

/// Registers the function as a `crate::runner::Test`.
#[proc_macro_attribute]
pub fn test(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    let words = function.clone().into_iter().map(|token| token.to_string());
    let name = words.skip_while(|word| word != "fn").nth(1);
    let name = name.expect("a test is a function");
    // `cfg(test)` tells clippy that the function may unwrap.
    let registration = format!(
        "inventory::submit! {{
            crate::runner::Test {{ path: concat!(module_path!(), \"::{name}\"), run: {name} }}
        }}
        #[cfg(test)]"
    );
    let mut output: TokenStream = registration.parse().expect("the code is valid");
    output.extend(function);
    output
}
