// Compares the verdicts of core/tls on certificate chains with those of Go's crypto/x509 and of plain webpki.
package main

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A trial is what one side of a handshake has to verify.
type trial struct {
	name     string
	isClient bool
	now      time.Time
	host     string
	roots    [][]byte
	chain    [][]byte // The leaf is first.
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// expected is the verdict of crypto/tls, except that RSA below 2048 bits and violated directoryName constraints are rejected.
func (t trial) expected() error {
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: t.now, DNSName: t.host,
	}
	if t.isClient {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	for _, der := range t.roots {
		if root, err := x509.ParseCertificate(der); err == nil {
			options.Roots.AddCert(root)
		}
	}
	var leaf *x509.Certificate
	for _, der := range t.chain {
		one, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if key, ok := one.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > 8192 {
			return errors.New("crypto/tls takes no RSA key above 8192 bits")
		}
		if leaf == nil {
			leaf = one
		} else {
			options.Intermediates.AddCert(one)
		}
	}
	if !signsHandshakes(leaf.PublicKey) {
		return errors.New("crypto/tls cannot use the leaf's key")
	}
	paths, err := leaf.Verify(options)
	if err == nil && !slices.ContainsFunc(paths, isStrong) {
		return errors.New("RSA below 2048 bits")
	}
	if err == nil && len(slices.DeleteFunc(paths, violatesDirectories)) == 0 {
		return errDirectory
	}
	return err
}

// isValidWithFewer finds the paths that Go misses among cross-signed CAs, because it gives up after 100 candidates.
func (t trial) isValidWithFewer() bool {
	if _, err := x509.ParseCertificates(slices.Concat(t.chain...)); err != nil || len(t.chain) > 10 {
		return false
	}
	for index := 1; index < len(t.chain); index++ {
		fewer := t
		fewer.chain = slices.Delete(slices.Clone(t.chain), index, index+1)
		if fewer.expected() == nil || fewer.isValidWithFewer() {
			return true
		}
	}
	return false
}

func signsHandshakes(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.E < 1<<33
	case *ecdsa.PublicKey:
		return key.Params().BitSize > 224
	case ed25519.PublicKey:
		return true
	}
	return false
}

func isStrong(path []*x509.Certificate) bool {
	return !slices.ContainsFunc(path, func(one *x509.Certificate) bool {
		key, ok := one.PublicKey.(*rsa.PublicKey)
		return ok && key.Size() < 2048/8
	})
}

// encode returns the input of core/tls/examples/verdicts.rs.
func (t trial) encode() (out []byte) {
	usage, seconds := "server", strconv.FormatInt(t.now.Unix(), 10)
	if t.isClient {
		usage = "client"
	}
	for _, list := range [][][]byte{{[]byte(usage)}, {[]byte(seconds)}, {[]byte(t.host)}, t.roots, t.chain} {
		out = binary.BigEndian.AppendUint32(out, uint32(len(list)))
		for _, item := range list {
			out = append(binary.BigEndian.AppendUint32(out, uint32(len(item))), item...)
		}
	}
	return out
}

func (t trial) save(directory string) {
	for suffix, list := range map[string][][]byte{"roots": t.roots, "chain": t.chain} {
		var text []byte
		for _, der := range list {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		}
		must(0, os.WriteFile(filepath.Join(directory, t.name+"."+suffix+".pem"), text, 0o644))
	}
}

// start runs a verifier, which ends when this program closes its input by exiting.
func start(out, program string, arguments ...string) func(trial) string {
	command := exec.Command(program, arguments...)
	command.Stderr = os.Stderr
	input, output := must(command.StdinPipe()), bufio.NewScanner(must(command.StdoutPipe()))
	must(0, command.Start())
	return func(t trial) string {
		must(input.Write(t.encode()))
		if !output.Scan() {
			t.save(out)
			log.Fatalf("%s: %s has ended", t.name, program)
		}
		return output.Text()
	}
}

func main() {
	verifier := flag.String("verifier", "", "the program of core/tls/examples/verdicts.rs")
	released := flag.String("released", "", "that program of a release; the chains that it accepts count as Go's")
	goroot := flag.String("goroot", "", "Go's root, which has NIST's PKITS")
	limboFile := flag.String("limbo", "", "limbo.json of C2SP's x509-limbo")
	seed := flag.Uint64("seed", 1, "the seed of the generated chains")
	count := flag.Int("count", 50_000, "the number of generated chains")
	out := flag.String("out", ".", "the directory for chains on which the verdicts differ")
	flag.Parse()

	quorate, webpki := start(*out, *verifier), start(*out, *verifier, "--webpki")
	release := func(trial) string { return "" }
	if *released != "" {
		release = start(*out, *released)
	}
	hasFailed := false
	compare := func(suite string, trials []trial) {
		accepted, different, forms := 0, 0, map[string]int{}
		for _, t := range trials {
			found, byGo, byWebpki := quorate(t), t.expected(), webpki(t)
			if byGo != nil && byGo != errDirectory && strings.HasPrefix(release(t), "ok") {
				byGo = nil
			}
			if strings.HasPrefix(found, "ok") {
				accepted++
			}
			if form, ok := strings.CutPrefix(found, "ok "); ok {
				forms[form]++
			}
			if why := t.objection(found, byGo, byWebpki == "ok"); why != "" {
				different++
				t.save(*out)
				fmt.Printf("%s (host %q): %s\n\tGo: %.200v\n\twebpki: %.200s\n\tQuorate: %s\n", t.name, t.host, why, byGo, byWebpki, found)
			}
		}
		fmt.Printf("%s: %d chains, %d valid, %d differences; legacy forms: %v\n", suite, len(trials), accepted, different, forms)
		// A suite with only one verdict shows nothing.
		hasFailed = hasFailed || different > 0 || accepted == 0 || accepted == len(trials)
	}
	if *goroot != "" {
		compare("PKITS", pkits(*goroot))
	}
	if *limboFile != "" {
		compare("x509-limbo", limbo(*limboFile))
	}
	compare("generated", generated(*seed, *count))
	if hasFailed {
		os.Exit(1)
	}
}
