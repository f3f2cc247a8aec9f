//! Keeps the library loaded after `dlclose`. AWS-LC registers a destructor for each thread that has
//! made a TLS connection, and a thread that exits later would call into unmapped code.

fn main() {
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
    println!("cargo::rerun-if-changed=build.rs");
}
