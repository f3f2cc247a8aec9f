//! Lists the names that a Rust file defines: items, methods, variants and fields.

use proc_macro2::Ident;
use syn::visit::{self, Visit};
use syn::{Field, Item, Signature, Variant};

pub(super) fn definitions(items: &[Item]) -> Vec<String> {
    let mut reader = Reader::default();
    for item in items {
        reader.visit_item(item);
    }
    reader.names
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other items define no name")]
fn defined(item: &Item) -> Option<&Ident> {
    match item {
        Item::Const(item) => Some(&item.ident),
        Item::Enum(item) => Some(&item.ident),
        Item::Fn(item) => Some(&item.sig.ident),
        Item::Macro(item) => item.ident.as_ref(),
        Item::Static(item) => Some(&item.ident),
        Item::Struct(item) => Some(&item.ident),
        Item::Trait(item) => Some(&item.ident),
        Item::Type(item) => Some(&item.ident),
        Item::Union(item) => Some(&item.ident),
        _ => None,
    }
}

#[derive(Default)]
struct Reader {
    names: Vec<String>,
}

impl Reader {
    fn add(&mut self, name: &Ident) {
        self.names.push(name.to_string());
    }
}

impl<'ast> Visit<'ast> for Reader {
    fn visit_item(&mut self, item: &'ast Item) {
        if let Item::Mod(module) = item {
            self.add(&module.ident);
        } else if let Some(name) = defined(item).filter(|_| !matches!(item, Item::Fn(_))) {
            // Functions are excluded here because `visit_signature` records their names.
            self.add(name);
        }
        visit::visit_item(self, item);
    }

    fn visit_signature(&mut self, function: &'ast Signature) {
        self.add(&function.ident);
    }

    fn visit_variant(&mut self, variant: &'ast Variant) {
        self.add(&variant.ident);
        visit::visit_variant(self, variant);
    }

    fn visit_field(&mut self, field: &'ast Field) {
        if let Some(name) = &field.ident {
            self.add(name);
        }
    }
}
