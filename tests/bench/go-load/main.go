// Command go-load measures Quorate beside etcd with etcd's own Go client. Both servers get etcd's flags.
// `make bench-load` builds it in a scratch module that requires etcd.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var (
	quorate = flag.String("quorate", "", "the quorate binary")
	etcd    = flag.String("etcd", "", "the etcd binary; without it, only Quorate is measured")
	only    = flag.String("only", "alone,three,large", "the parts to run")
	turns   = flag.Int("turns", 3, "runs of each part; the table has their median")
	length  = flag.Duration("duration", 2*time.Second, "the length of each run of `alone` and `three`")
	keys    = flag.Int("keys", 250_000, "keys of the large store")
	gentle  = flag.Bool("gentle", false, "stop servers with SIGTERM, so that an instrumented one writes its profile")
)

// A figure is one measurement of one server.
type figure struct {
	name  string
	value float64
}

var parts = map[string]func(binary string) []figure{"alone": alone, "three": three, "large": large}

func main() {
	flag.Parse()
	names := strings.Split(*only, ",")
	if *quorate == "" || *turns < 1 || slices.ContainsFunc(names, func(name string) bool { return parts[name] == nil }) {
		flag.Usage()
		os.Exit(2)
	}
	// Under the name etcd, the server takes etcd's command line.
	links := must(os.MkdirTemp("", "quorate-load-"))
	defer os.RemoveAll(links)
	binaries := []string{filepath.Join(links, "etcd")}
	check(os.Symlink(must(filepath.Abs(*quorate)), binaries[0]))
	if *etcd != "" {
		binaries = append(binaries, *etcd)
	}
	fmt.Println("| measure | Quorate | etcd | × etcd |\n|---|--:|--:|--:|")
	for _, name := range names {
		runs := make([][][]figure, len(binaries))
		for turn := range *turns {
			for side, binary := range binaries {
				fmt.Fprintf(os.Stderr, "%s: turn %d of %d, %s\n", name, turn+1, *turns, []string{"Quorate", "etcd"}[side])
				runs[side] = append(runs[side], parts[name](binary))
			}
		}
		for row, first := range runs[0][0] {
			ours := median(runs[0], row)
			if len(runs) == 1 {
				fmt.Printf("| %s | %.2f | | |\n", first.name, ours)
			} else {
				theirs := median(runs[1], row)
				fmt.Printf("| %s | %.2f | %.2f | %.2f |\n", first.name, ours, theirs, ours/theirs)
			}
		}
	}
}

func median(runs [][]figure, row int) float64 {
	var values []float64
	for _, run := range runs {
		values = append(values, run[row].value)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
