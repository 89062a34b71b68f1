//! The environment variable `THREADS`, which all benchmarks of the counter follow.

/// The numbers of a list like `THREADS=1,8,32,64`. Ends the program if one is wrong.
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
