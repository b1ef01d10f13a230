#!/usr/bin/env bash
# Runs the parts of `make verify` that are named, goes on after a failure, and prints a summary.
# Each part is the make target part-NAME. The exit code is 0 only if every part has run and passed.
set -uo pipefail
[ $# -gt 0 ] || { echo "no such part; docs/internals/testing.md lists them" >&2; exit 2; }

logs=$PWD/target/verify
mkdir -p "$logs"
export SEED=${SEED:-$((RANDOM * 32768 + RANDOM))}
# The Makefile's `need` writes here what the machine lacks.
export VERIFY_MISSING=$logs/missing
trap 'exit 130' INT

summary=() code=0
for part; do
    echo "==> verify-$part, SEED=$SEED"
    rm -f "$VERIFY_MISSING"
    SECONDS=0
    if "${MAKE:-make}" "part-$part" 2>&1 | tee "$logs/$part.log"; then
        result="passed   in $SECONDS s"
    elif [ -s "$VERIFY_MISSING" ]; then
        result="NOT RUN  $(head -n 1 "$VERIFY_MISSING")" code=1
    else
        result="FAILED   after $SECONDS s; see target/verify/$part.log" code=1
    fi
    summary+=("$(printf '%-28s %s' "$part" "$result")")
done

printf '\nmake verify, SEED=%s\n' "$SEED"
printf '  %s\n' "${summary[@]}"
exit $code
