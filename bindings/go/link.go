// Links the C SDK. The archive that `make package` writes replaces this file with one that names
// its bundled static library.

package quorate

// #cgo pkg-config: quorate
import "C"
