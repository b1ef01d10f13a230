# Doxygen reads only comments that open with two stars, and the handwritten comments have one.
s,^( *)/\*( |$),\1/**\2,
s,([;\,] +)/\* (.*\*/)$,\1/**< \2,
# The first comment of quorate.h becomes the main page, and those of the other headers describe their files.
2s/Quorate for C:/@mainpage\n * The C API is in quorate.h, and the C++ API in quorate.hpp.\n *\n * &/
2s/Quorate for (C\+\+|libcurl)/@file\n * &/
