//! `#[boxed]` compiles an `async fn` once; see README.md.

mod lifetimes;

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Error, FnArg, Ident, ImplItemFn, Pat, ReturnType, Signature, Stmt, Type, parse_macro_input,
    parse_quote,
};

/// Makes an `async fn` return `Pin<Box<dyn Future>>`, so that its body is compiled in its own crate and not in each that awaits it.
///
/// Each call allocates. `#[boxed(Send)]` makes the future `Send`.
#[proc_macro_attribute]
pub fn boxed(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let bound = parse_macro_input!(arguments as Option<Ident>);
    let mut function = parse_macro_input!(item as ImplItemFn);
    if function.sig.asyncness.take().is_none() {
        let error = Error::new_spanned(&function.sig.ident, "#[boxed] needs an async fn");
        return error.into_compile_error().into();
    }

    let future = lifetimes::outlive_future(&mut function.sig);
    let output: Type = match &function.sig.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };
    let bound = bound.iter();
    function.sig.output = parse_quote! {
        -> ::core::pin::Pin<::std::boxed::Box<dyn ::core::future::Future<Output = #output> #(+ #bound)* + #future>>
    };

    let arguments = move_arguments(&mut function.sig);
    let body = &function.block;
    function.block = parse_quote!({
        ::std::boxed::Box::pin(async move {
            // Fixes the type that `?` and `return` convert to.
            if let ::core::option::Option::Some(__output) = ::core::option::Option::None::<#output> {
                return __output;
            }
            #(#arguments)*
            let __output: #output = #body;
            #[allow(unreachable_code)]
            __output
        })
    });
    quote! {
        #[inline(never)]
        #[allow(clippy::diverging_sub_expression, clippy::multiple_bound_locations, clippy::type_complexity)]
        #function
    }
    .into()
}

/// Returns statements that move every argument into the future, used or not. They are then dropped as in an `async fn`: when it
/// ends, last to first.
fn move_arguments(signature: &mut Signature) -> Vec<Stmt> {
    let mut statements = Vec::new();
    for (index, input) in signature.inputs.iter_mut().enumerate() {
        match input {
            FnArg::Receiver(receiver) => {
                let receiver = &receiver.self_token;
                statements.push(parse_quote!(let _ = &#receiver;));
            }
            FnArg::Typed(argument) => {
                let name = match &*argument.pat {
                    Pat::Ident(named) => named.ident.clone(),
                    _ => format_ident!("__argument{index}"),
                };
                let pattern = std::mem::replace(&mut argument.pat, parse_quote!(#name));
                if !matches!(*pattern, Pat::Ident(_)) {
                    statements.push(parse_quote!(let #name = #name;));
                }
                statements.push(parse_quote!(let #pattern = #name;));
            }
        }
    }
    statements
}
