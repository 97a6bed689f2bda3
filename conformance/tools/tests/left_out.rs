//! Runs after all other test programs and says what they left out, and how to run it.

fn main() {
    // `cargo test -- --list` and the like ask for tests: this program has none.
    if std::env::args().len() > 1 {
        return;
    }
    let left_out = roadstead_tools::take_left_out();
    if left_out.is_empty() {
        println!("\nNo test was left out for lack of a program.\n");
    }
    for (tool, places) in left_out {
        println!("\nLeft out, since this machine lacks {tool}:");
        for place in places {
            println!("  {place}");
        }
        println!("To run them, {}, and test again.\n", tool.advice());
    }
}
