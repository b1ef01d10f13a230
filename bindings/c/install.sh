#!/bin/sh
# Installs a compiled library with its headers, pkg-config files, CMake package and suppressions. It runs in the source
# tree and in the binary archive, which it also lays out.
set -eu

fail() {
  echo "install.sh: $*" >&2
  exit 2
}

case $#:${1-} in 1:[!-]*) ;; *)
  fail "usage: [PREFIX=/usr/local] [LIBDIR=lib] [DESTDIR=DIR] install.sh LIBRARY
LIBRARY is the path of the shared and the static library without their extension. 'make install' supplies it."
esac
library=$1
here=$(dirname "$0")

prefix=${PREFIX:-/usr/local}
case $prefix in
  /*) ;;
  \~ | \~/*) prefix=$HOME${prefix#?} ;; # Some shells leave the tilde in PREFIX=~/.local alone.
  *) fail "PREFIX=$prefix is not an absolute path; write PREFIX=\$PWD/$prefix" ;;
esac
prefix=${prefix%/}
libdir=${LIBDIR:-lib}
case $libdir in
  "$prefix"/*) libdir=${libdir#"$prefix"/} ;;
  /*) fail "LIBDIR=$libdir is not below PREFIX=$prefix; write it as in LIBDIR=lib64" ;;
esac
root=${DESTDIR-}$prefix
lib=$root/$libdir

version=$(sed -n 's/^#define QUORATE_VERSION "\(.*\)"$/\1/p' "$here/include/quorate.h")
abi=0.1 # As in build.rs.
# The system libraries are those of `rustc --print native-static-libs`, less the ones that the C compiler adds: libgcc_s
# has no static form.
if [ -f "$library.dylib" ]; then
  extension=dylib file=libquorate.$version.dylib soname=libquorate.$abi.dylib
  system_libraries="-framework Security -framework CoreFoundation -liconv -lm"
else
  extension=so file=libquorate.so.$version soname=libquorate.so.$abi
  system_libraries="-lutil -lrt -lpthread -lm -ldl"
fi
for compiled in "$library.$extension" "$library.a"; do
  [ -f "$compiled" ] || fail "$compiled does not exist; compile it with 'make' first"
done

umask 022
for directory in "$lib" "$lib/pkgconfig" "$root/include" "$root/share/quorate/cmake"; do
  if ! mkdir -p "$directory" || [ ! -w "$directory" ]; then
    fail "cannot write to $directory; use sudo, or another prefix such as PREFIX=\$HOME/.local"
  fi
done

# put MODE PATH writes standard input to a new file and renames it, so running programs keep the old library.
put() {
  cat >"$2.$$"
  chmod "$1" "$2.$$"
  mv -f "$2.$$" "$2"
  echo "$2"
}

put 755 "$lib/$file" <"$library.$extension"
for link in "$soname" "libquorate.$extension"; do
  ln -sf "$file" "$lib/$link"
  echo "$lib/$link"
done

# The binary archive's static library is finished. Finishing cargo's takes seconds, so the result gets the time of its
# source, and is not made twice.
static=$lib/libquorate.a
if [ ! -f "$here/static-library.sh" ]; then
  put 644 "$static" <"$library.a"
elif [ -f "$static" ] && [ -z "$(find "$static" -newer "$library.a")$(find "$library.a" -newer "$static")" ]; then
  echo "$static"
elif sh "$here/static-library.sh" "$library.a" "$static.$$"; then
  touch -r "$library.a" "$static.$$"
  mv -f "$static.$$" "$static"
  echo "$static"
else
  echo "install.sh: without binutils 2.29 or newer, $static also exports Rust's symbols, such as its sqrt" >&2
  put 644 "$static" <"$library.a"
fi

for path in "$here"/include/*.h* "$here"/share/quorate/*.supp "$here"/share/quorate/cmake/*.cmake; do
  put 644 "$root${path#"$here"}" <"$path"
done

# describe NAME LIBS PRIVATE_LIBS writes a file for pkg-config.
describe() {
  put 644 "$lib/pkgconfig/$1.pc" <<END
prefix=$(printf '%s\n' "$prefix" | sed 's/[ #"'\''\\]/\\&/g')
exec_prefix=\${prefix}
libdir=\${exec_prefix}/$libdir
includedir=\${prefix}/include

Name: $1
Description: Service registry, locks, elections and key-values
Version: $version
Libs: $2
Libs.private: $3
Cflags: -I\${includedir}
END
}

# Only /usr is searched by every system's dynamic loader. For any other prefix, programs record the library's directory.
rpath=" -Wl,-rpath,\${libdir}"
[ "$prefix" != /usr ] || rpath=
describe quorate "-L\${libdir}$rpath -lquorate" "$system_libraries"
# pkg-config's --static cannot take the rpath back, and with one, glibc crashes at the start of a -static-pie program.
describe quorate-static "\${libdir}/libquorate.a $system_libraries" ""

# glibc finds libraries in directories such as /usr/local/lib only through its cache.
if [ -z "${DESTDIR-}" ]; then
  PATH=$PATH:/sbin:/usr/sbin
  ldconfig -N -X -v 2>/dev/null | sed -n 's|^\(/[^:]*\):.*|\1|p' | while read -r cached; do
    if [ "$cached" -ef "$lib" ]; then
      ldconfig || echo "install.sh: run 'sudo ldconfig', so that programs find $soname" >&2
    fi
  done
fi
