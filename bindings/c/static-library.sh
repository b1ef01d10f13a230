#!/bin/sh
# usage: static-library.sh CARGO'S_ARCHIVE OUTPUT
#
# Writes a static library whose only global symbols are the functions of quorate.h. Cargo's archive also exports Rust's
# standard library and its own sqrt, cbrt and others, which would replace the program's. So its objects are linked into
# one, in which all other symbols can be local. BINUTILS is the prefix of GNU's tools for another architecture.
set -eu

input=$1 output=$2 tools=${BINUTILS-}
# Apple's tools have none of these options.
[ "$(uname)" != Darwin ] || exec cp "$input" "$output"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# One section of each kind, instead of one for each function, makes every later step several times quicker.
{
  readelf --archive-index "$input" | sed -n 's/^[[:space:]]*\(quorate_[a-z0-9_]*\)$/EXTERN(\1)/p'
  echo 'SECTIONS {'
  for section in .text .rodata .gcc_except_table .data.rel.ro .data .bss .tdata .tbss; do
    echo "$section 0 : { *($section $section.*) }"
  done
  # Without the unwinding tables, a panic would abort the process.
  echo '.eh_frame 0 : { KEEP(*(.eh_frame)) }'
  echo '.fini_array.00100 0 : { KEEP(*(.fini_array.00100)) }'
  echo '/DISCARD/ : { *(.llvmbc .llvmcmd) } }'
} >"$scratch/script"
object=$scratch/quorate.o
# A section group that stayed would be dropped in favour of the same group in another Rust library.
"${tools}ld" -r --gc-sections --force-group-allocation -u quorate_version -T "$scratch/script" -o "$object" "$input"
# The linker leaves the undefined symbols of dropped code behind, and weak ones as strong.
"${tools}nm" --undefined-only "$object" | sed 's/.* //' >"$scratch/undefined"
echo quorate_none >>"$scratch/undefined" # objcopy refuses an empty list.
"${tools}objcopy" --wildcard --keep-global-symbol='quorate_*' --strip-unneeded-symbols="$scratch/undefined" "$object"
"${tools}ar" rcsD "$scratch/libquorate.a" "$object"
cat "$scratch/libquorate.a" >"$output"
