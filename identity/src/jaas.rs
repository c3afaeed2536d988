//! JAAS configurations, in which Kafka keeps the passwords of PLAIN:
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
//! ```
//!
//! They are the value of `listener.name.L.M.sasl.jaas.config`, or sections of a file. Java reads
//! files with other code, but the grammar of a module is the same. Login modules are Java classes,
//! so only Kafka's own are recognised. Clients keep their user and password in the same form.
//!
//! Errors name a line and never its text, which may contain a password.

#[cfg(test)]
mod tests;
mod tokens;

use std::collections::BTreeMap;

use crate::plain::PlainUsers;
use crate::sasl::UnsupportedMechanism;
use tokens::{Token, Tokens};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const KERBEROS: &str = "com.sun.security.auth.module.Krb5LoginModule";
const MSK_IAM: &str = "software.amazon.msk.auth.iam.IAMLoginModule";

/// Options of this form contain the users of PLAIN.
const USER_PREFIX: &str = "user_";
/// The section of a JAAS file for listeners without their own.
const SERVER_SECTION: &str = "KafkaServer";

/// The reason for refusing a JAAS configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's text says what it is")]
pub enum JaasError {
    #[error(
        "the JAAS configuration needs {expected}; values with special characters must be quoted \
         line={line}"
    )]
    Syntax { expected: &'static str, line: usize },
    #[error("the JAAS configuration must contain one login module count={0}")]
    ModuleCount(usize),
    #[error("the JAAS file contains a section twice section={0}")]
    SectionTwice(String),
    #[error(
        "Klamm has no Java system properties; write the value itself instead of ${{...}} option={0}"
    )]
    SystemProperty(String),
    #[error(
        "Klamm cannot load Java classes; use SCRAM users, or the PlainLoginModule or \
         OAuthBearerLoginModule of Kafka class={0}"
    )]
    UnknownModule(String),
    #[error("{mechanism} class={class}")]
    UnsupportedModule {
        class: &'static str,
        mechanism: UnsupportedMechanism,
    },
}

/// The login modules of a broker's listener.
#[derive(Default)]
pub struct ServerModules {
    /// The users for PLAIN.
    pub plain_users: PlainUsers,
    /// The options of the module for OAUTHBEARER, such as the truststore for its identity provider.
    pub bearer_options: BTreeMap<String, String>,
}

/// Parses a broker's value of `sasl.jaas.config`.
pub fn parse_setting(text: &str) -> Result<ServerModules, JaasError> {
    let mut modules = ServerModules::default();
    modules.add(&Module::parse(text)?)?;
    Ok(modules)
}

/// Parses a JAAS file, and returns a listener's modules. Its section is `listener.KafkaServer`, or
/// else `KafkaServer`; without both, the result is `None`.
pub fn parse_file(text: &str, listener: &str) -> Result<Option<ServerModules>, JaasError> {
    let sections = parse_sections(text)?;
    let own = format!("{}.{SERVER_SECTION}", listener.to_lowercase());
    let section = sections.get(&own).or_else(|| sections.get(SERVER_SECTION));
    let Some(section) = section else {
        return Ok(None);
    };
    let mut modules = ServerModules::default();
    for module in section {
        // Java replaces system properties in files, but not in settings.
        let mut options = module.options.iter();
        if let Some((name, _)) = options.find(|(_, value)| refers_to_property(value)) {
            return Err(JaasError::SystemProperty(name.clone()));
        }
        modules.add(module)?;
    }
    Ok(Some(modules))
}

/// `name { module... };`
fn parse_sections(text: &str) -> Result<BTreeMap<String, Vec<Module>>, JaasError> {
    let mut tokens = Tokens::new(text);
    let mut sections = BTreeMap::new();
    while !tokens.is_at_end() {
        let name = tokens.text("the name of a section")?;
        tokens.symbol('{', "{ after the name of a section")?;
        let mut modules = Vec::new();
        while !tokens.skip('}') {
            modules.push(parse_module(&mut tokens)?);
        }
        tokens.symbol(';', "; after the } of a section")?;
        if sections.contains_key(&name) {
            return Err(JaasError::SectionTwice(name));
        }
        // Java ignores empty sections.
        if !modules.is_empty() {
            sections.insert(name, modules);
        }
    }
    Ok(sections)
}

/// A login module: `class flag option=value...;`
pub struct Module {
    /// The full name of its Java class.
    pub class: String,
    /// Its options, which may contain passwords.
    pub options: BTreeMap<String, String>,
}

fn parse_module(tokens: &mut Tokens<'_>) -> Result<Module, JaasError> {
    let class = tokens.text("the class of a login module")?;
    let line = tokens.line();
    let flag = tokens.text("a control flag such as required")?;
    if !is_control_flag(&flag) {
        let expected = "a control flag such as required";
        return Err(JaasError::Syntax { expected, line });
    }
    let mut options = BTreeMap::new();
    while !tokens.skip(';') {
        let name = tokens.text("an option or ;")?;
        tokens.symbol('=', "= after the name of an option")?;
        options.insert(name, tokens.text("a value after =")?);
    }
    Ok(Module { class, options })
}

/// A control flag says which modules must succeed. Klamm ignores its meaning, because each mechanism has one
/// module.
fn is_control_flag(text: &str) -> bool {
    let flags = ["required", "requisite", "sufficient", "optional"];
    flags.iter().any(|flag| text.eq_ignore_ascii_case(flag))
}

/// `${name}`, but not `${{name}}`.
fn refers_to_property(value: &str) -> bool {
    let mut references = value
        .match_indices("${")
        .map(|(start, _)| &value[start + 2..]);
    references.any(|rest| !rest.starts_with('{') && rest.contains('}'))
}

impl Module {
    /// Parses a value of `sasl.jaas.config`, with any class.
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        let mut tokens = Tokens::new(text);
        let mut modules = Vec::new();
        while !tokens.is_at_end() {
            modules.push(parse_module(&mut tokens)?);
        }
        match <[Self; 1]>::try_from(modules) {
            Ok([module]) => Ok(module),
            Err(modules) => Err(JaasError::ModuleCount(modules.len())),
        }
    }
}

impl ServerModules {
    fn add(&mut self, module: &Module) -> Result<(), JaasError> {
        match module.class.as_str() {
            PLAIN => {
                let mut users = PlainUsers::default();
                for (name, password) in &module.options {
                    if let Some(user) = name.strip_prefix(USER_PREFIX) {
                        users.insert(user, password);
                    }
                }
                self.plain_users.add_missing(users);
                Ok(())
            }
            BEARER => {
                self.bearer_options.extend(module.options.clone());
                Ok(())
            }
            SCRAM => Ok(()),
            KERBEROS => Err(JaasError::UnsupportedModule {
                class: KERBEROS,
                mechanism: UnsupportedMechanism::Gssapi,
            }),
            MSK_IAM => Err(JaasError::UnsupportedModule {
                class: MSK_IAM,
                mechanism: UnsupportedMechanism::MskIam,
            }),
            class => Err(JaasError::UnknownModule(class.to_owned())),
        }
    }
}

impl Tokens<'_> {
    /// Takes a word or a quoted text.
    fn text(&mut self, expected: &'static str) -> Result<String, JaasError> {
        let line = self.line();
        match self.take() {
            Some(Token::Text(text)) => Ok(text),
            _ => Err(JaasError::Syntax { expected, line }),
        }
    }

    fn symbol(&mut self, symbol: char, expected: &'static str) -> Result<(), JaasError> {
        let line = self.line();
        match self.skip(symbol) {
            true => Ok(()),
            false => Err(JaasError::Syntax { expected, line }),
        }
    }
}
