// Generates chains from few names and policies, so that their rules meet. A certificate is signed after its mutation.

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

var today = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

// The subjects that a chain's extensions concentrate on.
const (
	aboutEncoding = iota
	aboutNames
	aboutPolicies
	aboutPaths
)

type generator struct {
	random
	keys  []crypto.Signer
	about int
}

type entity struct {
	name *node
	key  crypto.Signer
}

func generated(seed uint64, count int) (trials []trial) {
	var keys []crypto.Signer
	for range 40 {
		_, edwards, _ := ed25519.GenerateKey(nil)
		keys = append(keys, edwards, must(ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)))
	}
	for _, curve := range []elliptic.Curve{elliptic.P224(), elliptic.P384(), elliptic.P521()} {
		keys = append(keys, must(ecdsa.GenerateKey(curve, cryptorand.Reader)))
	}
	usual, weak := must(rsa.GenerateKey(cryptorand.Reader, 2048)), must(rsa.GenerateKey(cryptorand.Reader, 1024))
	keys = append(keys, usual, usual, usual, usual, usual, usual, weak)
	for index := range count {
		g := generator{random{rand.New(rand.NewPCG(seed, uint64(index)))}, keys, index % 4}
		t := g.trial()
		t.name = fmt.Sprintf("generated-%d-%d", seed, index)
		trials = append(trials, t)
	}
	return trials
}

func (g generator) trial() trial {
	t := trial{now: today, isClient: g.oneIn(2)}
	if g.about == aboutNames && g.oneIn(4) {
		t.host = pick(g.random, "a.test", "B.a.test", "b.a.test.", "-b.a.test", "b$.a.test", "*.a.test", "10.0.0.1", "[::1]")
	}
	depth := 1 + g.IntN(2)
	if g.about >= aboutPolicies {
		depth += g.IntN(4)
	}
	// The one past the leaf is a certificate that no path needs.
	mutated := g.IntN(depth + 2)
	if g.about != aboutEncoding && !g.oneIn(4) {
		mutated = -1
	}
	entities := []entity{g.entity()}
	t.roots = [][]byte{g.issue(entities[0], entities[0], true, mutated == 0)}
	for level := 1; level <= depth; level++ {
		issuer, subject := entities[level-1], g.entity()
		if g.oneIn(10) {
			subject.name = issuer.name
		}
		entities = append(entities, subject)
		t.chain = slices.Insert(t.chain, 0, g.issue(issuer, subject, level < depth, mutated == level))
	}
	if mutated > depth {
		t.chain = append(t.chain, g.issue(g.entity(), g.entity(), g.oneIn(2), true))
	}
	if g.about == aboutPaths {
		for range g.IntN(4) {
			t.chain = append(t.chain, g.issue(pick(g.random, entities...), pick(g.random, entities...), true, false))
		}
		if g.oneIn(5) {
			t.roots = append(t.roots[g.IntN(2):], pick(g.random, t.chain...))
		}
		others := t.chain[1:]
		g.Shuffle(len(others), func(a, b int) { others[a], others[b] = others[b], others[a] })
	}
	return t
}

func (g generator) entity() entity {
	digits := fmt.Sprint(1000 + g.IntN(9000))
	name := sequence(tree(0x31, sequence(oid(2, 5, 4, 3), primitive(pick[byte](g.random, 0x0c, 0x12, 0x13, 0x14, 0x16, 0x1e), digits))))
	if g.about == aboutNames {
		name = sequence(g.organization(), name.children[0])
	}
	if g.about == aboutEncoding && g.oneIn(15) {
		g.mutate(name)
	}
	return entity{name, pick(g.random, g.keys...)}
}

func (g generator) organization() *node {
	return tree(0x31, sequence(oid(2, 5, 4, 10), primitive(pick[byte](g.random, 0x0c, 0x13), pick(g.random, "a b", "A  B ", "ab"))))
}

func (g generator) issue(issuer, subject entity, isCA, mutates bool) []byte {
	algorithm, options := g.algorithm(issuer.key)
	version, extensions := tree(0xa0, integer(2, 2)), g.extensions(isCA)
	if g.oneIn(40) {
		version = pick(g.random, nil, tree(0xa0, integer(2, 1)))
	}
	key := parse(must(x509.MarshalPKIXPublicKey(subject.key.Public())))[0]
	if _, ok := subject.key.(*rsa.PrivateKey); ok {
		bits := key.children[1]
		bits.bytes, bits.children = bits.bytes[:1], parse(bits.bytes[1:])
	}
	validity := sequence(g.moment("250101000000Z", "20250101000000Z"), g.moment("270101000000Z", "99991231235959Z"))
	signed := sequence(version, integer(2, g.IntN(1000)-10), algorithm, issuer.name.clone(), validity, subject.name.clone(),
		key, g.rarely(30, primitive(0x81, "\x00id")), g.rarely(30, primitive(0x82, "\x00id")), tree(0xa3, extensions))
	isOuter := mutates && g.oneIn(20)
	for again := mutates && !isOuter; again; again = g.oneIn(4) {
		g.mutate(pick(g.random, signed, signed, extensions, extensions, extensions, algorithm, validity, key))
	}
	message := signed.encode()
	if hash := options.HashFunc(); hash != 0 {
		digest := hash.New()
		digest.Write(message)
		message = digest.Sum(nil)
	}
	// A weak key is too short for some paddings, and leaves the signature empty.
	signature, _ := issuer.key.Sign(cryptorand.Reader, message, options)
	whole := sequence(signed, algorithm.clone(), primitive(3, "\x00"+string(signature)))
	if isOuter {
		g.mutate(pick(g.random, whole, whole.children[2]))
	}
	return whole.encode()
}

func (g generator) algorithm(key crypto.Signer) (*node, crypto.SignerOpts) {
	size := pick(g.random, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 2)
	hash, null := []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}[size], primitive(5, "")
	pkcs1 := func(last int) *node { return oid(1, 2, 840, 113549, 1, 1, last) }
	switch key.(type) {
	case ed25519.PrivateKey:
		return sequence(oid(1, 3, 101, 112)), crypto.Hash(0)
	case *ecdsa.PrivateKey:
		if g.oneIn(200) {
			return sequence(oid(1, 2, 840, 10045, 4, 1)), crypto.SHA1
		}
		return sequence(oid(1, 2, 840, 10045, 4, 3, 2+size)), hash
	}
	if g.oneIn(2) {
		return sequence(pkcs1(11+size), null), hash
	}
	digest := sequence(oid(2, 16, 840, 1, 101, 3, 4, 2, 1+size), g.rarely(2, null))
	parameters := sequence(tree(0xa0, digest), tree(0xa1, sequence(pkcs1(8), digest.clone())),
		tree(0xa2, integer(2, hash.Size())), g.rarely(4, tree(0xa3, integer(2, 1))))
	return sequence(pkcs1(10), parameters), &rsa.PSSOptions{SaltLength: hash.Size(), Hash: hash}
}

func (g generator) moment(usual ...string) *node {
	text := pick(g.random, usual...)
	if g.oneIn(40) {
		text = pick(g.random, "260601000000Z", "260601000001Z", "260531235959Z", "2601010000Z", "500101000000Z",
			"490101000000Z", "690229000000Z", "260601003000+0100", "260531233000-0100", "250101000000+0000",
			"270101000000+2400", "270101000000-2500", "270101000000+0060", "19000229000000Z", "00000101000000Z")
	}
	if len(text) == len("20250101000000Z") && text[14] == 'Z' {
		return primitive(0x18, text)
	}
	return primitive(0x17, text)
}

func (g generator) rarely(oneIn int, n *node) *node {
	if g.oneIn(oneIn) {
		return n
	}
	return nil
}

// some returns from one to three nodes.
func (g generator) some(tag byte, item func() *node) *node {
	return tree(tag, item(), g.rarely(2, item()), g.rarely(4, item()))
}

func (g generator) extensions(isCA bool) *node {
	list, yes := sequence(), func() *node { return primitive(1, "\xff") }
	// An extension is present in one of `often` certificates of its subject, and in one of `seldom` others.
	add := func(about, often, seldom int, id, value *node) {
		if g.about == about && g.oneIn(often) || g.oneIn(seldom) {
			list.children = append(list.children, sequence(id, g.rarely(40, yes()), tree(4, value)))
		}
	}
	id := func(number int) *node { return oid(2, 5, 29, number) }
	policy := func() *node { return pick(g.random, oid(1, 2, 1), oid(1, 2, 2), oid(1, 2, 3), oid(2, 5, 29, 32, 0)) }
	count := func(tag byte) *node { return integer(tag, pick(g.random, 0, 0, 1, 1, 2, 3, 4, -1)) }
	location := func() *node { return primitive(0x86, "http://a.test/ca") }

	if isCA != g.oneIn(50) {
		add(0, 1, 1, id(19), sequence(yes(), g.rarely(8, count(2))))
	}
	add(aboutEncoding, 3, 10, id(15), primitive(3, pick(g.random, "\x02\x04", "\x01\x86", "\x00\x06", "\x02\x84", "\x07\x80", "\x00", "\x06\x00\x40", "\x07\x00\x80")))
	add(aboutEncoding, 5, 20, id(37), g.some(0x30, func() *node {
		return pick(g.random, oid(1, 3, 6, 1, 5, 5, 7, 3, 1+g.IntN(3)), oid(1, 3, 6, 1, 5, 5, 7, 3, 1+g.IntN(2)), oid(2, 5, 29, 37, 0))
	}))
	add(aboutEncoding, 3, 5, id(14), primitive(4, pick(g.random, "a", "b")))
	add(aboutEncoding, 3, 5, id(35), sequence(primitive(0x80, pick(g.random, "a", "b"))))
	add(aboutEncoding, 4, 50, id(31), sequence(sequence(tree(0xa0, g.some(0xa0, location)))))
	add(aboutEncoding, 4, 50, oid(1, 3, 6, 1, 5, 5, 7, 1, 1), sequence(sequence(oid(1, 3, 6, 1, 5, 5, 7, 48, 1), location())))
	add(aboutEncoding, 6, 50, oid(1, 2, 3, 4), primitive(5, ""))
	if isCA {
		add(aboutNames, 8, 8, id(17), g.some(0x30, g.name))
		subtree := func() *node { return sequence(g.constraint()) }
		permitted, excluded := g.some(0xa0, subtree), g.some(0xa1, subtree)
		add(aboutNames, 2, 15, id(30), pick(g.random, sequence(permitted), sequence(excluded), sequence(permitted, excluded)))
	} else {
		add(aboutNames, 1, 3, id(17), g.some(0x30, g.name))
	}
	if !g.oneIn(10) {
		add(aboutPolicies, 1, 8, id(32), pick(g.random, sequence(sequence(policy())),
			sequence(sequence(oid(1, 2, 1+g.IntN(2))), sequence(pick(g.random, oid(1, 2, 3), oid(2, 5, 29, 32, 0))))))
	}
	add(aboutPolicies, 4, 30, id(33), g.some(0x30, func() *node {
		return pick(g.random, sequence(policy(), policy()), sequence(oid(1, 2, 1+g.IntN(3)), oid(1, 2, 1+g.IntN(3))))
	}))
	add(aboutPolicies, 2, 30, id(36), sequence(g.rarely(2, count(0x80)), g.rarely(3, count(0x81))))
	add(aboutPolicies, 5, 30, id(54), count(2))
	return list
}

func (g generator) domain() string {
	if g.oneIn(20) {
		return pick(g.random, "", "*", "a.test.", "b..test", "b*.a.test", "*b.a.test", "-b.a.test", "b$.a.test", "10.0.0.1", "a%.test")
	}
	return pick(g.random, "test", "a.test", "A.Test", "b.a.test", "c.b.a.test", "ba.test", "*.a.test", "*.test")
}

func (g generator) mailbox() string {
	user := pick(g.random, "u", "U", `"u"`, `\u`)
	if g.oneIn(5) {
		user = pick(g.random, "", "u.v", "u..v", ".u", `"u@v"`, `u\@v`, "u@v", `""`, "\"\t\"", "\"\\\n\"", `"u"v`, "u v")
	}
	return user + "@" + g.domain()
}

func (g generator) name() *node {
	uri := pick(g.random, "spiffe://", "https://", "https://u:p@", "//") + g.domain() + pick(g.random, "", "/path", ":80/", "?%", "#f")
	if g.oneIn(4) {
		uri = pick(g.random, "urn:a:%", "a.test", "a/b:c", "1:a", ":a", "*", "///a", "x:///a", "x://[::1]", "x://[::1%25a]:1",
			"x://[10.0.0.1]", "x://[a]", "x://a.test:1:2", "http://a.test:1:2", "x://a.test:b", "x://:1", "x://a%25.test",
			"x://a.test/%", "x://a.test#%", "x://a b", "x://u^@a.test", "x://%@a.test", "x://a.test#\n", "x://a].test:1")
	}
	address := net.ParseIP(pick(g.random, "10.0.0.1", "10.1.0.1", "11.0.0.1", "::1", "fd00::1"))
	if address.To4() != nil && !g.oneIn(5) {
		address = address.To4()
	}
	return pick(g.random, primitive(0x82, g.domain()), primitive(0x82, g.domain()), primitive(0x81, g.mailbox()),
		primitive(0x86, uri), primitive(0x87, string(address)), g.rarely(4, primitive(0x88, "\x2a\x03")))
}

func (g generator) constraint() *node {
	suffix := pick(g.random, "", "", ".") + g.domain()
	_, network, _ := net.ParseCIDR(pick(g.random, "10.0.0.0/8", "10.0.0.0/16", "10.0.0.1/32", "0.0.0.0/0", "::/0", "fd00::/8", "::ffff:10.0.0.0/104"))
	return pick(g.random, primitive(0x82, suffix), primitive(0x82, suffix), primitive(0x81, suffix), primitive(0x81, g.mailbox()),
		primitive(0x86, suffix), primitive(0x87, string(network.IP)+string(network.Mask)), tree(0xa4, sequence(pick(g.random, nil, g.organization(), g.organization()))))
}
