//! The program is in a library, so that the model checkers and the tests can call its decisions.

fn main() {
    pgbaton::main();
}
