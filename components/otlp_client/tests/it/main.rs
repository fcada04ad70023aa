mod connections;
mod exports;
mod proxying;
mod settings;
mod support;
