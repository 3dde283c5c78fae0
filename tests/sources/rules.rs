//! The rules of the architecture that `docs/internals/architecture.md` describes. Each returns what breaks it, a
//! line for each place.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Expr, ImplItem, Item, Type};

use crate::tree::{Name, Source, Tree};

/// Each room, and the rooms that it may import.
const ROOMS: [(&str, &[&str]); 11] = [
    ("secret_names", &[]),
    ("types", &[]),
    ("sys", &["secret_names"]),
    ("parameters", &["types"]),
    ("policy", &["types", "parameters", "secret_names"]),
    ("ocf", &["types", "parameters"]),
    ("instance", &["types", "sys", "parameters", "policy"]),
    ("cluster", &["types", "sys", "parameters", "policy", "secret_names"]),
    ("survey", &["types", "sys", "parameters", "policy", "instance", "cluster"]),
    ("agent", &["types", "sys", "parameters", "policy", "instance", "cluster", "survey", "ocf"]),
    ("operator", &["types", "sys", "parameters", "policy", "instance", "cluster", "survey", "ocf"]),
];

const PURE_ROOMS: [&str; 4] = ["policy", "types", "parameters", "secret_names"];

/// What reads a clock, or does I/O. A `Duration` is a value.
const EFFECTS: &str = "std::process std::fs std::env std::net std::thread std::io std::os std::time::Instant \
     std::time::SystemTime std::time::UNIX_EPOCH nix postgres log syslog print println eprint eprintln dbg";

const OUTPUT: &str = "log syslog print println eprint eprintln dbg";

const LONGEST_FUNCTION: usize = 70;
const LONGEST_FILE: usize = 500;
const MOST_METHODS: usize = 25;

pub(crate) fn forbidden_imports(tree: &Tree) -> Vec<String> {
    let mut found = BTreeSet::new();
    for (module, source) in
        tree.0.iter().filter(|(_, source)| !["lib.rs", "main.rs", "internals.rs"].contains(&source.room()))
    {
        let Some((room, allowed)) = ROOMS.iter().find(|(room, _)| *room == source.room()) else {
            found.insert(format!("{} is in no room", source.path));
            continue;
        };
        let definers = |names: Vec<Name>| Vec::from_iter(names.iter().filter_map(|name| tree.definer(module, name)));
        let mut others = definers(source.names());
        others.extend(definers(source.exports()));
        let forbidden = others.into_iter().filter(|other| other.room() != *room && !allowed.contains(&other.room()));
        found.extend(forbidden.map(|other| format!("{} imports {}", source.path, other.path)));
    }
    found.into_iter().collect()
}

pub(crate) fn circles(tree: &Tree) -> Vec<String> {
    let (dependencies, mut done, mut found) = (tree.dependencies(), BTreeSet::new(), Vec::new());
    for file in dependencies.keys() {
        follow(&[file], &dependencies, &mut done, &mut found);
    }
    found
}

/// Depth first, from the last file of `way`.
fn follow<'a>(
    way: &[&'a str],
    dependencies: &BTreeMap<&'a str, BTreeSet<&'a str>>,
    done: &mut BTreeSet<&'a str>,
    found: &mut Vec<String>,
) {
    let (file, before) = way.split_last().unwrap();
    if let Some(begin) = before.iter().position(|earlier| earlier == file) {
        found.push(way[begin..].join(" -> "));
    } else if done.insert(file) {
        dependencies[file].iter().for_each(|next| follow(&[way, &[next]].concat(), dependencies, done, found));
    }
}

pub(crate) fn effects_in_pure_rooms(tree: &Tree) -> Vec<String> {
    mentions(tree, &PURE_ROOMS, EFFECTS)
}

pub(crate) fn output_in_the_survey(tree: &Tree) -> Vec<String> {
    mentions(tree, &["survey"], OUTPUT)
}

fn mentions(tree: &Tree, rooms: &[&str], forbidden: &str) -> Vec<String> {
    let mut found = BTreeSet::new();
    for source in tree.0.values().filter(|source| rooms.contains(&source.room())) {
        for name in source.names() {
            let name = format!("{}::", name.join("::"));
            let begins = forbidden.split_whitespace().filter(|begin| name.starts_with(&format!("{begin}::")));
            found.extend(begins.map(|begin| format!("{} uses {begin}", source.path)));
        }
    }
    found.into_iter().collect()
}

pub(crate) fn unsafe_outside_of_sys(tree: &Tree) -> Vec<String> {
    let is_unsafe = |source: &&Source| source.room() != "sys" && has_unsafe(source.text.parse().unwrap());
    tree.0.values().filter(is_unsafe).map(|source| source.path.clone()).collect()
}

fn has_unsafe(tokens: TokenStream) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(word) => word == "unsafe",
        TokenTree::Group(group) => has_unsafe(group.stream()),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

/// Files that may start a program as root although its name is not in the source, or start one without `Program`: the
/// administrator's own editor, `stty`, this executable, and a command of Pacemaker's that is also printed.
const STARTS_AS_ROOT: [&str; 4] =
    ["operator/editor.rs", "operator/setup/secrets.rs", "operator/schedule.rs", "cluster/record.rs"];

/// A path that is computed may lead to a program that the system user has written, so it must be `owned_by` that user.
pub(crate) fn unknown_programs_as_root(tree: &Tree) -> Vec<String> {
    let mut found = Vec::new();
    for source in tree.0.values().filter(|source| source.room() != "sys" && !source.is_tests()) {
        let mut unowned = UnownedPrograms(0);
        unowned.visit_file(&source.syntax);
        let goes_around = source.names().iter().any(|name| name.join("::").starts_with("std::process::Command"));
        if (unowned.0 > 0 || goes_around) && !STARTS_AS_ROOT.contains(&source.path.as_str()) {
            found.push(source.path.clone());
        }
    }
    found
}

struct UnownedPrograms(usize);

fn is_program_new(function: &Expr) -> bool {
    let Expr::Path(function) = function else { return false };
    let words: Vec<_> = function.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
    words.join("::").ends_with("Program::new")
}

impl<'ast> Visit<'ast> for UnownedPrograms {
    fn visit_expr(&mut self, expression: &'ast Expr) {
        let is_safe = match expression {
            Expr::MethodCall(call) if call.method == "owned_by" => {
                matches!(&*call.receiver, Expr::Call(new) if is_program_new(&new.func))
            }
            Expr::Call(new) => is_program_new(&new.func) && matches!(new.args.first(), Some(Expr::Lit(_))),
            _ => false,
        };
        if !is_safe {
            self.0 += usize::from(is_program_new(expression));
            visit::visit_expr(self, expression);
        }
    }
}

/// Files by their paths, and functions as `path: name`.
pub(crate) fn long_files_and_functions(tree: &Tree) -> Vec<String> {
    let mut found = Vec::new();
    for source in tree.0.values() {
        let lines = source.text.lines().take_while(|line| !line.ends_with("mod tests {")).count();
        found.extend((lines > LONGEST_FILE && !source.is_tests()).then(|| source.path.clone()));
        let mut long = LongFunctions(Vec::new());
        long.visit_file(&source.syntax);
        found.extend(long.0.iter().map(|name| format!("{}: {name}", source.path)));
    }
    found
}

struct LongFunctions(Vec<String>);

impl LongFunctions {
    fn measure(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let lines = body.span().end().line + 1 - signature.span().start().line;
        self.0.extend((lines > LONGEST_FUNCTION).then(|| signature.ident.to_string()));
    }
}

impl<'ast> Visit<'ast> for LongFunctions {
    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.measure(&function.sig, &function.block);
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.measure(&function.sig, &function.block);
        visit::visit_impl_item_fn(self, function);
    }
}

/// Types with too many methods. Methods in another file than their type's are named, too: calling them needs no import, so
/// they would hide a dependency from the other rules.
pub(crate) fn big_or_scattered_types(tree: &Tree) -> Vec<String> {
    let mut found = Vec::new();
    for source in tree.0.values().filter(|source| !source.is_tests()) {
        for (name, methods) in methods_by_type(&source.syntax) {
            if methods > MOST_METHODS {
                found.push(format!("{}: {name} has {methods} methods", source.path));
            }
            if !defines(&source.syntax, &name) {
                found.push(format!("{}: {name} is defined elsewhere", source.path));
            }
        }
    }
    found
}

fn methods_by_type(file: &syn::File) -> BTreeMap<String, usize> {
    let mut methods = BTreeMap::new();
    for item in &file.items {
        let Item::Impl(block @ syn::ItemImpl { trait_: None, .. }) = item else { continue };
        let Type::Path(of) = &*block.self_ty else { continue };
        let number = block.items.iter().filter(|item| matches!(item, ImplItem::Fn(_))).count();
        *methods.entry(of.path.segments.last().unwrap().ident.to_string()).or_default() += number;
    }
    methods
}

fn defines(file: &syn::File, name: &str) -> bool {
    file.items.iter().any(|item| match item {
        Item::Struct(item) => item.ident == name,
        Item::Enum(item) => item.ident == name,
        // The table of parameters makes its struct.
        Item::Macro(item) => item.mac.tokens.to_string().contains(&format!("struct {name}")),
        _ => false,
    })
}
