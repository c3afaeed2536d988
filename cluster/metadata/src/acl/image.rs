//! All ACLs of the cluster, arranged for decisions.

use std::collections::BTreeMap;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use rpds::HashTrieMapSync;

use super::{Acl, AclFilter, PatternType, ResourceType, WILDCARD};

/// All ACLs of the cluster. Cloning is cheap, since clones share their data.
///
/// Finding the ACLs of a resource takes two lookups for its name, and one for each length of the
/// prefixes in use. It allocates nothing.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct AclImage {
    types: Arc<[TypeAcls; ResourceType::ALL.len()]>,
}

/// The ACLs for one type of resource.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct TypeAcls {
    literal: ByName,
    /// By the length of the prefix in bytes, so that each length takes one lookup.
    prefixed: BTreeMap<usize, ByName>,
}

/// ACLs by the name in their pattern. Those of one name are sorted.
///
/// A hash map, because each request looks for several names: among 10,000 ACLs, a search tree costs
/// 2 % of the broker's CPU time. The hasher has no random keys, so that each broker finds the same
/// ACL first. Only those who may create ACLs choose the names in the map.
type ByName = HashTrieMapSync<String, Arc<Vec<Arc<Acl>>>, BuildHasherDefault<DefaultHasher>>;

impl AclImage {
    /// All ACLs, sorted by type, kind of pattern and name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Acl>> {
        self.sorted(|_| true)
    }

    /// The ACLs that a filter matches, in the same order.
    pub fn find(&self, filter: &AclFilter) -> impl Iterator<Item = &Arc<Acl>> {
        self.sorted(|acl| filter.matches(acl))
    }

    fn sorted(&self, is_wanted: impl Fn(&Acl) -> bool) -> impl Iterator<Item = &Arc<Acl>> {
        let all = self.types.iter().flat_map(TypeAcls::iter);
        let mut wanted: Vec<_> = all.filter(|acl| is_wanted(acl)).collect();
        wanted.sort_unstable();
        wanted.into_iter()
    }

    /// Whether there is this ACL.
    pub fn contains(&self, acl: &Acl) -> bool {
        let acls = self.of_type(acl.resource_type);
        let names = match acl.pattern_type {
            PatternType::Literal => Some(&acls.literal),
            PatternType::Prefixed => acls.prefixed.get(&acl.name.len()),
        };
        let acls = names.and_then(|names| names.get(&acl.name));
        acls.is_some_and(|acls| acls.binary_search_by(|stored| (**stored).cmp(acl)).is_ok())
    }

    /// The ACLs for one type of resource.
    pub(super) fn of_type(&self, resource_type: ResourceType) -> &TypeAcls {
        &self.types[resource_type.index()]
    }

    /// Adds an ACL, unless it exists.
    pub(crate) fn insert(&mut self, acl: &Acl) {
        self.change(acl, |acls| {
            if let Err(position) = acls.binary_search_by(|stored| (**stored).cmp(acl)) {
                acls.insert(position, Arc::new(acl.clone()));
            }
        });
    }

    /// Removes an ACL, if it exists.
    pub(crate) fn remove(&mut self, acl: &Acl) {
        self.change(acl, |acls| acls.retain(|stored| **stored != *acl));
    }

    /// Changes the ACLs that have the same pattern as `acl`.
    fn change(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<Arc<Acl>>)) {
        let all = &mut Arc::make_mut(&mut self.types)[acl.resource_type.index()];
        let names = match acl.pattern_type {
            PatternType::Literal => &mut all.literal,
            PatternType::Prefixed => all.prefixed.entry(acl.name.len()).or_default(),
        };
        if !names.contains_key(&acl.name) {
            names.insert_mut(acl.name.clone(), Arc::default());
        }
        let acls = names.get_mut(&acl.name).expect("it was just inserted");
        change(Arc::make_mut(acls));
        if acls.is_empty() {
            names.remove_mut(&acl.name);
        }
        all.prefixed.retain(|_, names| !names.is_empty());
    }
}

impl FromIterator<Acl> for AclImage {
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Self {
        let mut image = Self::default();
        acls.into_iter().for_each(|acl| image.insert(&acl));
        image
    }
}

impl TypeAcls {
    /// All of them, in no particular order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Acl>> {
        let names = std::iter::once(&self.literal).chain(self.prefixed.values());
        names.flat_map(|names| names.values().flat_map(|acls| acls.iter()))
    }

    /// The ACLs that apply to the resource with this name.
    pub(super) fn of(&self, name: &str) -> impl Iterator<Item = &Acl> {
        let all = self.with_name(WILDCARD);
        self.with_name(name)
            .chain(all)
            .chain(self.with_prefix_of(name))
    }

    /// The ACLs with exactly this name.
    pub(super) fn with_name(&self, name: &str) -> impl Iterator<Item = &Acl> {
        let acls = self.literal.get(name).into_iter();
        acls.flat_map(|acls| acls.iter().map(|acl| &**acl))
    }

    /// The ACLs with a prefix of this name.
    pub(super) fn with_prefix_of(&self, name: &str) -> impl Iterator<Item = &Acl> {
        let lengths = self.prefixed.range(..=name.len());
        let found = lengths.filter_map(|(length, names)| names.get(name.get(..*length)?));
        found.flat_map(|acls| acls.iter().map(|acl| &**acl))
    }
}
