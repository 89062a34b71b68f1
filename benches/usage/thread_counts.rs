//! Reads the environment variable `THREADS`, which applies to all benchmarks of the memory tracker.

/// Parses a list such as `THREADS=1,8,32,64`, and exits if a number is invalid.
pub fn thread_counts(if_unset: &[usize]) -> Vec<usize> {
    let list = std::env::var("THREADS").unwrap_or_default();
    if list.is_empty() {
        return if_unset.to_vec();
    }
    let parse = |item: &str| match item.trim().parse() {
        Ok(count @ 1..) => count,
        _ => {
            eprintln!("THREADS has \"{item}\"; it must be a list of positive numbers, like 1,8,32,64");
            std::process::exit(2)
        }
    };
    list.split(',').map(parse).collect()
}
