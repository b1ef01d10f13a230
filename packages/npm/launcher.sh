#!/bin/sh
# The `quorate` command of the npm package. It becomes the binary for this platform, so signals, the terminal
# and the exit status need no forwarding. Node.js 20 has no exec, which is why this is a shell script.
case $(uname -m) in
  x86_64) cpu=x64 ;;
  aarch64) cpu=arm64 ;;
  *) cpu=$(uname -m) ;;
esac
if [ "$(uname -s)" = Darwin ]; then
  platform=darwin-$cpu
elif getconf GNU_LIBC_VERSION >/dev/null 2>&1; then
  platform=linux-$cpu-gnu
else
  platform=linux-$cpu-musl
fi
launcher=$(readlink -f "$0")
binary=${launcher%/*}/$platform/quorate
if [ ! -f "$binary" ]; then
  echo "quorate: there is no binary for $platform in this package. Install one that was built for this platform," \
    "or build the server with cargo." >&2
  exit 127
fi
exec "$binary" "$@"
