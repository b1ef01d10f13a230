// Command go-load measures Quorate beside etcd with etcd's own Go client. Both servers get etcd's flags.
// `make bench-load` builds it in a scratch module that requires etcd.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

var (
	quorate = flag.String("quorate", "", "the quorate binary")
	etcd    = flag.String("etcd", "", "the etcd binary; without it, only Quorate is measured")
	only    = flag.String("only", "alone,three,large", "the parts to run, of alone, three, handover, large, sizes, aged and huge")
	server  = flag.String("server", "", "measure only this server: quorate or etcd")
	turns   = flag.Int("turns", 3, "runs of each part; the table has their median")
	length  = flag.Duration("duration", 2*time.Second, "the length of each run of `alone` and `three`")
	keys    = flag.Int("keys", 250_000, "keys of the large store")
	gentle  = flag.Bool("gentle", false, "stop servers with SIGTERM, so that an instrumented one writes its profile")

	megabytes     = flag.Int("mb", 400, "aged: live keys and values, in MB; sizes writes a tenth of it per value size, at most 40")
	rows          = flag.String("rows", strings.Join(agedRows, ","), "aged: the measurements to take")
	puts          = flag.Int("puts", 50_000, "aged: puts of 64 callers; one caller makes a tenth of them")
	kills         = flag.Int("kills", 5, "aged: failures of the leader in each of failover and silence; the table has their median")
	hugeMegabytes = flag.Int("huge-mb", 16_000, "huge: live keys and values, in MB")
	hugeKeys      = flag.Int("huge-keys", 10_000_000, "huge: keys")
	rate          = flag.Int("rate", 100, "aged and huge: background writes per second")
	seed          = flag.Uint64("seed", 1, "sizes, aged and huge: the seed of the values and the updates")
)

// A figure is one measurement of one server.
type figure struct {
	name  string
	value float64
}

var parts = map[string]func(binary string) []figure{
	"alone": alone, "three": three, "handover": handover, "large": large, "sizes": sizes, "aged": aged, "huge": huge,
}

var sides = [2]string{"Quorate", "etcd"}

func main() {
	flag.Parse()
	names := choices("only", *only, slices.Sorted(maps.Keys(parts)))
	choices("rows", *rows, agedRows)
	require(*quorate != "", "-quorate must name the server's binary")
	require(min(*turns, *megabytes, *puts, *kills, *hugeMegabytes, *hugeKeys, *rate) > 0, "counts, sizes and -rate must be positive")
	require(*server == "" || *server == "quorate" || *server == "etcd" && *etcd != "", "-server must be quorate, or etcd together with -etcd")
	require(*server != "etcd" || !slices.Contains(names, "huge"), "huge runs only on Quorate; leave out -server")

	openScratch()
	defer closeScratch()
	check(os.Symlink(must(filepath.Abs(*quorate)), quorateAsEtcd()))
	fmt.Println("| measure | Quorate | etcd | × etcd |\n|---|--:|--:|--:|")
	for _, name := range names {
		binaries := [2]string{quorateAsEtcd(), *etcd}
		if *server == "etcd" {
			binaries[0] = ""
		} else if *server == "quorate" || name == "huge" {
			binaries[1] = ""
		}
		var runs [2][][]figure
		for turn := range *turns {
			for side, binary := range binaries {
				if binary != "" {
					fmt.Fprintf(os.Stderr, "%s: turn %d of %d, %s\n", name, turn+1, *turns, sides[side])
					runs[side] = append(runs[side], parts[name](binary))
				}
			}
		}
		printRows(runs)
	}
}

// quorateAsEtcd is a link to the server. Under the name etcd, it takes etcd's command line.
func quorateAsEtcd() string {
	return filepath.Join(scratch.directory, "etcd")
}

func require(isMet bool, message string) {
	if !isMet {
		flag.Usage()
		fmt.Fprintln(os.Stderr, message)
		os.Exit(2)
	}
}

// choices splits the value of a flag that selects from `known`.
func choices(name, value string, known []string) []string {
	chosen := strings.Split(value, ",")
	for _, one := range chosen {
		require(slices.Contains(known, one), fmt.Sprintf("-%s has no %q; choose from %s", name, one, strings.Join(known, ",")))
	}
	return chosen
}

func printRows(runs [2][][]figure) {
	for row, first := range slices.Concat(runs[:]...)[0] {
		var medians [2]float64
		var cells [3]string
		for side := range runs {
			var values []float64
			for _, run := range runs[side] {
				values = append(values, run[row].value)
			}
			if values != nil {
				medians[side] = median(values)
				cells[side] = fmt.Sprintf(" %.2f", medians[side])
			}
		}
		if runs[0] != nil && medians[1] > 0 {
			cells[2] = fmt.Sprintf(" %.2f", medians[0]/medians[1])
		}
		fmt.Printf("| %s |%s |\n", first.name, strings.Join(cells[:], " |"))
	}
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

func check(err error) {
	if err != nil {
		fail("%v\n%s", err, debug.Stack())
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
