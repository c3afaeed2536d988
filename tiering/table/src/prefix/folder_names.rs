//! The possible names of a folder. They show whether files of two tables can be in the same folder.

use klamm_model::Timestamp;

use super::Part;

/// All names that one folder of a prefix can have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FolderNames(Vec<Symbol>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Symbol {
    Exactly(char),
    Digit,
    /// Any number of any characters.
    Anything,
}

impl FolderNames {
    /// The names of a folder that consists of these parts.
    pub(super) fn of(parts: &[Part]) -> Self {
        let symbols = parts.iter().flat_map(|part| match part {
            Part::Text(text) => text.chars().map(Symbol::Exactly).collect(),
            Part::Time(pattern) if pattern.has_fixed_length() => {
                let sample = pattern.format(Timestamp(0));
                let symbol = |c: char| match c.is_ascii_digit() {
                    true => Symbol::Digit,
                    false => Symbol::Exactly(c),
                };
                sample.chars().map(symbol).collect()
            }
            Part::Time(_) | Part::Field(_) | Part::Random => vec![Symbol::Anything],
        });
        Self(symbols.collect())
    }

    /// Whether a folder can have this name.
    pub(crate) fn include(&self, name: &str) -> bool {
        self.intersects(&Self(name.chars().map(Symbol::Exactly).collect()))
    }

    /// Whether two folders can have the same name.
    ///
    /// A field's value could happen to equal the name of any fixed folder. That does not count, because it
    /// would rule out ordinary folders such as `customers/` or `errors/` beside one that is named by a
    /// field.
    pub(crate) fn overlap(&self, other: &Self) -> bool {
        let is_fixed = |names: &Self| {
            names
                .0
                .iter()
                .all(|symbol| matches!(symbol, Symbol::Exactly(_)))
        };
        let matches_only_by_chance =
            |fixed: &Self, any: &Self| is_fixed(fixed) && any.0.contains(&Symbol::Anything);
        !matches_only_by_chance(self, other)
            && !matches_only_by_chance(other, self)
            && self.intersects(other)
    }

    /// Whether some name matches both patterns.
    fn intersects(&self, other: &Self) -> bool {
        let own = &self.0;
        let others = &other.0;
        // Dynamic programming from the ends: `row[other_index]` says whether some text matches both
        // `own[index..]` and `others[other_index..]`. `next` is the row for `index + 1`.
        let mut next = vec![false; others.len() + 1];
        for index in (0..=own.len()).rev() {
            let mut row = vec![false; others.len() + 1];
            for other_index in (0..=others.len()).rev() {
                row[other_index] = match (own.get(index), others.get(other_index)) {
                    (None, None) => true,
                    (Some(Symbol::Anything), None) => next[other_index],
                    (None, Some(Symbol::Anything)) => row[other_index + 1],
                    (Some(Symbol::Anything), Some(_)) | (Some(_), Some(Symbol::Anything)) => {
                        next[other_index] || row[other_index + 1]
                    }
                    (Some(own), Some(other)) => own.can_match(*other) && next[other_index + 1],
                    (None, Some(_)) | (Some(_), None) => false,
                };
            }
            next = row;
        }
        next[0]
    }

    /// A pattern for these names in which `*` stands for any text.
    pub(crate) fn glob(&self) -> String {
        let plain = self.0.iter().map_while(|symbol| match symbol {
            Symbol::Exactly(c) if !"*?[\\".contains(*c) => Some(*c),
            _ => None,
        });
        let plain: String = plain.collect();
        match self.0.get(plain.chars().count()) {
            None => plain,
            // Folders with text beside those of a date belong to other tables.
            Some(Symbol::Digit) if plain.is_empty() => "[0-9]*".to_owned(),
            Some(_) => format!("{plain}*"),
        }
    }
}

impl Symbol {
    /// Whether both symbols can stand for the same character.
    fn can_match(self, other: Self) -> bool {
        match (self, other) {
            (Self::Exactly(own), Self::Exactly(other)) => own == other,
            (Self::Exactly(c), Self::Digit) | (Self::Digit, Self::Exactly(c)) => c.is_ascii_digit(),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prefix::Prefix;

    fn names(folder: &str) -> FolderNames {
        let prefix = Prefix::of_rows(&format!("{folder}/")).unwrap();
        FolderNames::of(&prefix.folders()[0])
    }

    #[test]
    fn names_overlap_if_one_text_fits_both() {
        let check = |one: &str, other: &str, expected: bool| {
            assert_eq!(names(one).overlap(&names(other)), expected, "{one} {other}");
            assert_eq!(names(other).overlap(&names(one)), expected, "{other} {one}");
        };
        let year = "!{timestamp:yyyy}";
        let field = "!{partitionKeyFromQuery:a}";
        check("lake", "lake", true);
        check("lake", "lakes", false);
        check(year, "2026", true);
        check(year, "orders", false);
        check(year, "!{timestamp:yyyyMM}", false);
        check(year, "!{timestamp:M}", true);
        check(&format!("a={field}"), &format!("a=5{field}"), true);
        check(field, "errors", false);
        check(&format!("a={field}"), &format!("b={field}"), false);
        check(&format!("{field}-x"), &format!("{field}-y"), false);
        check(&format!("{field}-x"), &format!("y-{field}"), true);
        check(field, "!{firehose:random-string}", true);
    }

    #[test]
    fn a_field_includes_any_name() {
        let field = names("a=!{partitionKeyFromQuery:a}");
        assert!(field.include("a=5") && !field.include("b=5"));
    }

    #[test]
    fn globs_match_the_names() {
        let check = |folder: &str, glob: &str| assert_eq!(names(folder).glob(), glob);
        check("lake", "lake");
        check("dt=!{timestamp:yyyy-MM-dd}", "dt=*");
        check("!{timestamp:yyyy-MM-dd}", "[0-9]*");
        check("!{partitionKeyFromQuery:a}-b", "*");
        check("a[1]", "a*");
    }
}
