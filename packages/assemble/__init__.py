"""Makes packages from compiled binaries. Each kind of package is a module with an `assemble(build)` function."""
