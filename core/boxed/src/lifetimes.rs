//! The lifetime of a boxed future. A trait object has only one, so everything that the future borrows must outlive it.

use syn::visit_mut::{self, VisitMut};
use syn::{
    FnArg, Ident, Lifetime, ParenthesizedGenericArguments, ReceiverKind, Signature, Type,
    TypeFnPtr, TypeImplTrait, TypeReference, WherePredicate, parse_quote,
};

/// Adds a lifetime to the signature, which `Self`, all generics and all borrowed arguments outlive, and returns it.
pub(crate) fn outlive_future(signature: &mut Signature) -> Lifetime {
    let future: Lifetime = parse_quote!('__future);
    let mut names = Names {
        future: &future,
        added: Vec::new(),
        of_output: None,
        has_self: false,
    };
    let mut of_receiver = None;
    for input in &mut signature.inputs {
        if let FnArg::Receiver(receiver) = input {
            names.has_self = true;
            if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
                of_receiver = Some(lifetime.get_or_insert_with(|| names.next()).clone());
            }
        }
        names.visit_fn_arg_mut(input);
    }

    // The rules of elision: the output borrows from `&self`, or else from the only argument that borrows.
    names.of_output = of_receiver.or_else(|| names.added.first().cloned());
    names.visit_return_type_mut(&mut signature.output);

    let mut bounds: Vec<WherePredicate> = Vec::new();
    if names.has_self {
        bounds.push(parse_quote!(Self: #future));
    }
    let generics = &mut signature.generics;
    for name in names.added {
        generics.params.push(parse_quote!(#name));
    }
    for name in generics.lifetimes().map(|param| &param.lifetime) {
        bounds.push(parse_quote!(#name: #future));
    }
    for name in generics.type_params().map(|param| &param.ident) {
        bounds.push(parse_quote!(#name: #future));
    }
    generics.params.push(parse_quote!(#future));
    generics.make_where_clause().predicates.extend(bounds);
    future
}

/// Names elided lifetimes.
struct Names<'a> {
    future: &'a Lifetime,
    added: Vec<Lifetime>,
    /// Set once the arguments are done.
    of_output: Option<Lifetime>,
    /// Whether the signature has `self` or `Self`.
    has_self: bool,
}

impl Names<'_> {
    fn next(&mut self) -> Lifetime {
        if let Some(name) = &self.of_output {
            return name.clone();
        }
        let name = format!("'__borrow{}", self.added.len());
        let name = Lifetime::new(&name, self.future.span());
        self.added.push(name.clone());
        name
    }
}

impl VisitMut for Names<'_> {
    fn visit_ident_mut(&mut self, name: &mut Ident) {
        self.has_self |= name == "Self";
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.next();
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| self.next());
        visit_mut::visit_type_reference_mut(self, reference);
        // It has gained a bound, and `&impl Trait + 'a` does not parse.
        if let Type::ImplTrait(anonymous) = &*reference.elem {
            *reference.elem = parse_quote!((#anonymous));
        }
    }

    fn visit_type_impl_trait_mut(&mut self, anonymous: &mut TypeImplTrait) {
        visit_mut::visit_type_impl_trait_mut(self, anonymous);
        let future = self.future;
        anonymous.bounds.push(parse_quote!(#future));
    }

    // Lifetimes that are elided in `Fn(&T)` and `fn(&T)` belong to those types.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut ParenthesizedGenericArguments) {
    }

    fn visit_type_fn_ptr_mut(&mut self, _: &mut TypeFnPtr) {}
}
