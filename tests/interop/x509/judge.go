// Decides whether a verdict is right: a chain that Go or plain webpki accepts must pass, unless it is unsafe.

package main

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

var (
	errDirectory = errors.New("a directoryName constraint is violated")
	// Go's reasons that also hold for a chain that webpki accepts.
	unsafeByGo = regexp.MustCompile(`has expired|incompatible key usage|too many intermediates|invalid policies|verification (error|failure)|` +
		`insecure algorithm|below 2048|leaf's key|directoryName|is not permitted by|is excluded by|certificate is valid for`)
	// The reasons for which Quorate may reject a chain that only webpki accepts.
	unsafeByQuorate = regexp.MustCompile(`which (expired|becomes valid|is not allowed to sign|allows fewer CAs|lacks the extended)|` +
		`IPv4-mapped|^lacks the certificate policy|^has an unsupported key|^has an unreadable root`)
)

// objection is empty if `found` is right. That is "ok", "ok" with a legacy form, or a defect.
func (t trial) objection(found string, byGo error, byWebpki bool) string {
	isAccepted := strings.HasPrefix(found, "ok")
	switch {
	case !isAccepted && byGo == nil && !t.isFinal(found):
		return "Go accepts it"
	case !isAccepted && byWebpki && !unsafeByQuorate.MatchString(found):
		return "webpki accepts it"
	case !isAccepted || byGo == nil || t.isValidWithFewer() || t.hasOverlookedRange(byGo):
		return ""
	case found != "ok":
		return "the fallback accepts more than Go"
	case !byWebpki && !t.extendsWebpki():
		return "neither accepts it"
	case unsafeByGo.MatchString(byGo.Error()) && t.hasOnePath():
		return "it is unsafe"
	}
	return ""
}

// isFinal reports the bad signatures and names that only webpki finds. The fallback must not overrule them.
func (t trial) isFinal(found string) bool {
	var all []*x509.Certificate
	for _, der := range slices.Concat(t.roots, t.chain) {
		if one, err := x509.ParseCertificate(der); err == nil {
			all = append(all, one)
		}
	}
	for _, ca := range all {
		key, ok := ca.PublicKey.(*rsa.PublicKey)
		if ok && !bytes.HasSuffix(ca.RawSubjectPublicKeyInfo, x509.MarshalPKCS1PublicKey(key)) && strings.Contains(found, "though one has") {
			return true
		}
		if strings.Contains(found, "name constraints") && slices.ContainsFunc(all, func(one *x509.Certificate) bool { return excludesMore(ca, one) }) {
			return true
		}
	}
	return false
}

// excludesMore reports that webpki excludes *.a.test with .b.a.test, or an IPv4-mapped address with ::/0.
func excludesMore(ca, below *x509.Certificate) bool {
	for _, excluded := range ca.ExcludedDNSDomains {
		_, parent, _ := strings.Cut(strings.TrimPrefix(excluded, "."), ".")
		if slices.Contains(below.DNSNames, "*."+strings.ToLower(parent)) {
			return true
		}
	}
	isMapped := func(address net.IP) bool { return len(address) == net.IPv6len && address.To4() != nil }
	return len(ca.ExcludedIPRanges) > 0 && slices.ContainsFunc(below.IPAddresses, isMapped)
}

// hasOverlookedRange reports that Go rejects an address which every CA permits, as it can if one also permits an
// IPv4-mapped range.
func (t trial) hasOverlookedRange(byGo error) bool {
	found := regexp.MustCompile(`IP address "(.*:.*)" is not permitted`).FindStringSubmatch(byGo.Error())
	cas, err := x509.ParseCertificates(slices.Concat(slices.Concat(t.roots, t.chain[1:])...))
	if found == nil || err != nil {
		return false
	}
	covers := func(permitted *net.IPNet) bool { return permitted.Contains(net.ParseIP(found[1])) }
	return !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool {
		return len(ca.PermittedIPRanges) > 0 && !slices.ContainsFunc(ca.PermittedIPRanges, covers)
	})
}

// hasOnePath reports whether Go's error must be about the path that Quorate has found.
func (t trial) hasOnePath() bool {
	subjects, cas := map[string]bool{}, slices.Concat(t.roots, t.chain[1:])
	for _, der := range cas {
		if ca, err := x509.ParseCertificate(der); err == nil {
			subjects[string(ca.RawSubject)] = true
		}
	}
	return len(subjects) == len(cas)
}

// extendsWebpki reports P-224, P-521, ECDSA with SHA-512 and anyExtendedKeyUsage, which Quorate adds to webpki.
func (t trial) extendsWebpki() bool {
	all := slices.Concat(slices.Concat(t.roots, t.chain)...)
	added := []*node{oid(1, 3, 132, 0, 33), oid(1, 3, 132, 0, 35), oid(1, 2, 840, 10045, 4, 3, 4), oid(2, 5, 29, 37, 0)}
	return slices.ContainsFunc(added, func(id *node) bool { return bytes.Contains(all, id.encode()) })
}

// violatesDirectories applies the directoryName constraints, which Go ignores, to the subjects of a path.
func violatesDirectories(path []*x509.Certificate) bool {
	for depth, ca := range path {
		permitted, excluded := directories(ca, 0), directories(ca, 1)
		for index, below := range path[:depth] {
			subject, _ := parts(below.RawSubject)
			if len(subject) == 0 || index > 0 && bytes.Equal(below.RawSubject, below.RawIssuer) {
				continue
			}
			covers := func(ifMalformed bool) func([]byte) bool {
				return func(der []byte) bool {
					base, ok := parts(der)
					if !ok {
						return ifMalformed
					}
					return len(base) <= len(subject) && slices.Equal(base, subject[:len(base)])
				}
			}
			if len(permitted) > 0 && !slices.ContainsFunc(permitted, covers(false)) || slices.ContainsFunc(excluded, covers(true)) {
				return true
			}
		}
	}
	return false
}

// directories returns the permitted (0) or excluded (1) names.
func directories(ca *x509.Certificate, tag int) (names [][]byte) {
	for _, extension := range ca.Extensions {
		if !extension.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 30}) {
			continue
		}
		for _, list := range elements(elements(extension.Value)[0].Bytes) {
			for _, subtree := range elements(list.Bytes) {
				if base := elements(subtree.Bytes)[0]; list.Tag == tag && base.FullBytes[0] == 0xa4 {
					names = append(names, base.Bytes)
				}
			}
		}
	}
	return names
}

// elements stops at the first malformed one.
func elements(der []byte) (all []asn1.RawValue) {
	for {
		var one asn1.RawValue
		rest, err := asn1.Unmarshal(der, &one)
		if err != nil {
			return all
		}
		all, der = append(all, one), rest
	}
}

func parts(der []byte) (texts []string, ok bool) {
	var name pkix.RDNSequence
	_, err := asn1.Unmarshal(der, &name)
	ok = err == nil
	for _, set := range name {
		text := ""
		for _, attribute := range set {
			value, isText := attribute.Value.(string)
			ok = ok && isText
			text += fmt.Sprint(attribute.Type, strings.Fields(strings.ToLower(value)))
		}
		texts = append(texts, text)
	}
	return texts, ok
}
