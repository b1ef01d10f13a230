//! The libFuzzer binary. `fuzz/run` starts it with `FUZZ_TARGET`, and with `FUZZ_CORPUS` as the directory for seeds.

#![no_main]

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs};

use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use quorate_fuzz::{Target, mutate, target};

static TARGET: LazyLock<&Target> =
    LazyLock::new(|| target(&env::var("FUZZ_TARGET").unwrap_or_default()));

fn write_seeds() {
    let corpus = PathBuf::from(env::var_os("FUZZ_CORPUS").expect("fuzz/run sets FUZZ_CORPUS"));
    for (index, seed) in (TARGET.seeds)().into_iter().enumerate() {
        fs::write(corpus.join(format!("seed-{index}")), seed).expect("the corpus is writable");
    }
}

fuzz_target!(init: write_seeds(), |input: &[u8]| {
    (TARGET.run)(input);
});

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    if !TARGET.is_protobuf {
        return fuzzer_mutate(data, size, max_size);
    }
    let mut input = data[..size].to_vec();
    let mut random = fastrand::Rng::with_seed(seed.into());
    mutate(&mut input, &mut random, &mut |bytes, _| {
        let size = bytes.len();
        bytes.resize(size + 64, 0);
        let size = fuzzer_mutate(bytes, size, size + 64);
        bytes.truncate(size);
    });
    let size = input.len().min(max_size);
    data[..size].copy_from_slice(&input[..size]);
    size
});
