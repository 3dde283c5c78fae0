//! The sources, parsed: which file names what, and in which file that is defined.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};
use syn::{Item, UseTree, Visibility};

/// `["std", "fs", "read"]`, or the path of a module below the crate.
pub(crate) type Name = Vec<String>;

/// One file of `src/`.
pub(crate) struct Source {
    /// Below `src/`.
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) syntax: syn::File,
    names: Names,
}

/// What a file names outside of its tests.
#[derive(Default)]
struct Names {
    /// By the name that each import has in the file.
    imported: BTreeMap<String, Name>,
    /// Imports that are only passed on, by `pub use`.
    exported: BTreeSet<String>,
    mentioned: BTreeSet<Name>,
}

/// All files of the library, by their modules.
pub(crate) struct Tree(pub(crate) BTreeMap<Name, Source>);

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let of = |path: PathBuf| match path.is_dir() {
        true => rust_files(&path),
        false => Some(path).filter(|path| path.extension().is_some_and(|e| e == "rs")).into_iter().collect(),
    };
    entries.flat_map(of).collect()
}

impl Source {
    /// The directory below `src/`, or `lib.rs` or `main.rs`.
    pub(crate) fn room(&self) -> &str {
        self.path.split('/').next().unwrap()
    }

    /// A module of tests that has a file of its own.
    pub(crate) fn is_tests(&self) -> bool {
        self.path.ends_with("tests.rs")
    }

    /// Every path that it imports or mentions, with the imports put in: `fs::read` is `std::fs::read`.
    pub(crate) fn names(&self) -> Vec<Name> {
        let Names { imported, exported, mentioned } = &self.names;
        let whole = |name: &Name| imported.get(&name[0]).map_or(name.clone(), |head| [head, &name[1..]].concat());
        let imports = imported.iter().filter(|(alias, _)| !exported.contains(*alias)).map(|(_, name)| name.clone());
        imports.chain(mentioned.iter().map(whole)).collect()
    }

    /// What it passes on by `pub use`.
    pub(crate) fn exports(&self) -> Vec<Name> {
        self.names.exported.iter().map(|alias| self.names.imported[alias].clone()).collect()
    }
}

impl Tree {
    pub(crate) fn of_the_crate() -> Tree {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let read = |file: PathBuf| {
            (file.strip_prefix(&root).unwrap().display().to_string(), fs::read_to_string(&file).unwrap())
        };
        Tree::of(rust_files(&root).into_iter().map(read))
    }

    /// From paths below `src/` and their texts.
    pub(crate) fn of(files: impl IntoIterator<Item = (String, String)>) -> Tree {
        let parse = |(path, text): (String, String)| {
            let parts = path.trim_end_matches(".rs").split('/').filter(|part| !["mod", "lib"].contains(part));
            let module: Name = parts.map(str::to_owned).collect();
            let (syntax, mut names) = (syn::parse_file(&text).unwrap(), Names::default());
            if !path.ends_with("tests.rs") {
                names.visit_file(&syntax);
            }
            (module, Source { path, text, syntax, names })
        };
        Tree(files.into_iter().map(parse).collect())
    }

    /// For each file the other files whose items it names. Declaring a module, and passing an item on, is no dependency.
    pub(crate) fn dependencies(&self) -> BTreeMap<&str, BTreeSet<&str>> {
        let mut all = BTreeMap::new();
        for (module, source) in &self.0 {
            let found = source.names().into_iter().filter_map(|name| self.definer(module, &name));
            let others = found.map(|other| other.path.as_str()).filter(|path| *path != source.path);
            all.insert(source.path.as_str(), others.collect());
        }
        all
    }

    /// The file that defines what this name stands for in a module; none for a name of another crate.
    pub(crate) fn definer(&self, module: &Name, name: &[String]) -> Option<&Source> {
        let is_ours = ["crate", "super", "self"].contains(&name[0].as_str());
        if !is_ours && !self.0.contains_key(&[module, &name[..1]].concat()) {
            return None;
        }
        let mut at = module.clone();
        for part in name {
            match part.as_str() {
                "crate" => at.clear(),
                "super" => at.truncate(at.len() - 1),
                "self" => {}
                _ if self.0.contains_key(&[&at[..], std::slice::from_ref(part)].concat()) => at.push(part.clone()),
                _ => match self.0[&at].names.imported.get(part) {
                    Some(passed_on) => return self.definer(&at, passed_on),
                    None => break,
                },
            }
        }
        self.0.get(&at)
    }
}

impl Names {
    fn import(&mut self, tree: &UseTree, before: &[String], is_exported: bool) {
        let with = |part: &syn::Ident| [before, &[part.to_string()]].concat();
        let (alias, name) = match tree {
            UseTree::Path(path) => return self.import(&path.tree, &with(&path.ident), is_exported),
            UseTree::Group(group) => return group.items.iter().for_each(|tree| self.import(tree, before, is_exported)),
            UseTree::Glob(_) => return self.mentioned.extend([before.to_vec()]),
            UseTree::Name(name) if name.ident == "self" => (before.last().unwrap().clone(), before.to_vec()),
            UseTree::Name(name) => (name.ident.to_string(), with(&name.ident)),
            UseTree::Rename(rename) => (rename.rename.to_string(), with(&rename.ident)),
        };
        self.exported.extend(is_exported.then(|| alias.clone()));
        self.imported.insert(alias, name);
    }

    /// The arguments of a macro are not parsed: every `a::b` among them counts.
    fn scan(&mut self, tokens: TokenStream) {
        let (mut name, mut colons) = (Name::new(), 0);
        for token in tokens {
            match token {
                TokenTree::Punct(punct) if punct.as_char() == ':' => colons += 1,
                TokenTree::Ident(part) => {
                    name.truncate(if colons == 2 { name.len() } else { 0 });
                    name.push(part.to_string());
                    self.mentioned.extend((name.len() > 1).then(|| name.clone()));
                    colons = 0;
                }
                TokenTree::Group(group) => self.scan(group.stream()),
                TokenTree::Punct(_) | TokenTree::Literal(_) => (name, colons) = (Name::new(), 0),
            }
        }
    }
}

impl<'ast> Visit<'ast> for Names {
    fn visit_item(&mut self, item: &'ast Item) {
        match item {
            Item::Mod(module) if module.ident == "tests" => {}
            Item::Use(import) => self.import(&import.tree, &[], !matches!(import.vis, Visibility::Inherited)),
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_visibility(&mut self, _: &'ast Visibility) {}

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let name: Name = path.segments.iter().map(|part| part.ident.to_string()).collect();
        // A single lower-case word is a variable, or was imported.
        if name.len() > 1 || name[0].starts_with(char::is_uppercase) {
            self.mentioned.insert(name);
        }
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.mentioned.insert(call.path.segments.iter().map(|part| format!("{}", part.ident)).collect());
        self.scan(call.tokens.clone());
    }
}
