// Reads the chains of published test suites. Go's verdict counts, not the suite's.

package main

import (
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"time"
)

func pkits(goroot string) (trials []trial) {
	directory := filepath.Join(goroot, "src/crypto/x509/testdata/nist-pkits")
	var vectors []struct {
		Name     string
		CertPath []string
	}
	must(0, json.Unmarshal(must(os.ReadFile(filepath.Join(directory, "vectors.json"))), &vectors))
	for _, vector := range vectors {
		var path [][]byte
		for _, file := range vector.CertPath {
			path = append(path, must(os.ReadFile(filepath.Join(directory, "certs", file))))
		}
		slices.Reverse(path[1:])
		trials = append(trials, trial{name: vector.Name, now: today, roots: path[:1], chain: path[1:]})
	}
	return trials
}

func limbo(file string) (trials []trial) {
	var suite struct {
		Testcases []struct {
			ID            string
			Kind          string                 `json:"validation_kind"`
			Time          time.Time              `json:"validation_time"`
			Host          struct{ Value string } `json:"expected_peer_name"`
			Roots         []string               `json:"trusted_certs"`
			Intermediates []string               `json:"untrusted_intermediates"`
			Leaf          string                 `json:"peer_certificate"`
		}
	}
	must(0, json.Unmarshal(must(os.ReadFile(file)), &suite))
	decode := func(texts []string) (list [][]byte) {
		for _, text := range texts {
			block, _ := pem.Decode([]byte(text))
			list = append(list, block.Bytes)
		}
		return list
	}
	for _, one := range suite.Testcases {
		if one.Time.IsZero() {
			one.Time = today
		}
		trials = append(trials, trial{
			name: one.ID, isClient: one.Kind == "CLIENT", now: one.Time.Truncate(time.Second), host: one.Host.Value,
			roots: decode(one.Roots), chain: decode(append([]string{one.Leaf}, one.Intermediates...)),
		})
	}
	return trials
}
