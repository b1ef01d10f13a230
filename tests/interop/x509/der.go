// DER as a tree, and mutations that keep the lengths around them right.

package main

import (
	"encoding/asn1"
	"math/big"
	"math/rand/v2"
	"slices"
)

// A node's contents are its bytes followed by its children. A nil node is absent.
type node struct {
	tag      byte
	bytes    []byte
	children []*node
}

func tree(tag byte, children ...*node) *node {
	return &node{tag: tag, children: slices.DeleteFunc(children, func(child *node) bool { return child == nil })}
}

func sequence(children ...*node) *node { return tree(0x30, children...) }

func primitive(tag byte, text string) *node { return &node{tag: tag, bytes: []byte(text)} }

func integer(tag byte, value int) *node {
	return &node{tag: tag, bytes: must(asn1.Marshal(value))[2:]}
}

func oid(arcs ...int) *node { return parse(must(asn1.Marshal(asn1.ObjectIdentifier(arcs))))[0] }

// parse takes valid DER.
func parse(der []byte) (nodes []*node) {
	for len(der) > 0 {
		var value asn1.RawValue
		der = must(asn1.Unmarshal(der, &value))
		one := &node{tag: value.FullBytes[0], bytes: slices.Clone(value.Bytes)}
		if value.IsCompound {
			one.bytes, one.children = nil, parse(value.Bytes)
		}
		nodes = append(nodes, one)
	}
	return nodes
}

func (n *node) encode() []byte {
	contents := slices.Clone(n.bytes)
	for _, child := range n.children {
		contents = append(contents, child.encode()...)
	}
	length := []byte{byte(len(contents))}
	if len(contents) > 127 {
		length = big.NewInt(int64(len(contents))).Bytes()
		length = slices.Insert(length, 0, byte(0x80+len(length)))
	}
	return slices.Concat([]byte{n.tag}, length, contents)
}

func (n *node) clone() *node {
	copied := &node{tag: n.tag, bytes: slices.Clone(n.bytes)}
	for _, child := range n.children {
		copied.children = append(copied.children, child.clone())
	}
	return copied
}

func (n *node) all() []*node {
	nodes := []*node{n}
	for _, child := range n.children {
		nodes = append(nodes, child.all()...)
	}
	return nodes
}

type random struct{ *rand.Rand }

func (r random) oneIn(n int) bool { return r.IntN(n) == 0 }

func pick[T any](r random, choices ...T) T { return choices[r.IntN(len(choices))] }

// mutate changes one node of a tree.
func (r random) mutate(root *node) {
	nodes := root.all()
	n := pick(r, nodes...)
	token := []byte(pick(r, "\x00", "\x01", "\x7f", "\x80", "\xff", "\xff\xff\xff\xff", "\x81\x81\x81\x81\x81\x81\x81\x81",
		"\xfd\xd0", "\xd8\x00", ".", "*", "@", "\"", "\\", " ", "\t", "\n", ":", "/", "//", "?", "#", "%", "%25", "%41", "%c3",
		"[", "]", "-", "+", "_", "<", "|", "0", "6", "9", "A", "Z"))
	at, child := r.IntN(len(n.bytes)+1), r.IntN(len(n.children)+1)
	hasByte, hasChild := at < len(n.bytes), child < len(n.children)
	switch kind := r.IntN(12); {
	case kind == 0:
		n.tag = pick[byte](r, 1, 2, 3, 4, 5, 6, 0x0c, 0x12, 0x13, 0x14, 0x16, 0x17, 0x18, 0x1c, 0x1e, 0x30, 0x31,
			0x80, 0x81, 0x82, 0x86, 0x87, 0x9f, 0xa0, 0xa1, 0xa3, n.tag^0x20, byte(r.Uint32()))
	case kind == 1:
		n.bytes, n.children = n.bytes[:at], n.children[:child]
	case kind == 2:
		n.children = slices.Insert(n.children, child, pick(r, nodes...).clone())
	case kind == 3:
		*n = *pick(r, nodes...).clone()
	case kind == 4:
		n.children = append(n.children, &node{tag: pick[byte](r, 0, 5, 0x1f, 0x81, 0x86, 0xa0, 0xa3), bytes: token})
	case kind < 7 && hasChild:
		n.children = slices.Delete(n.children, child, child+1)
	case kind < 9 && hasChild:
		n.children = slices.Insert(n.children, r.IntN(len(n.children)), n.children[child].clone())
	case hasChild:
		n.children[0], n.children[child] = n.children[child], n.children[0]
	case kind < 7 && hasByte:
		n.bytes[at] ^= 1 << r.IntN(8)
	case kind == 7 && hasByte:
		n.bytes = slices.Delete(n.bytes, at, at+1)
	case kind < 10:
		n.bytes = slices.Replace(n.bytes, at, min(at+len(token), len(n.bytes)), token...)
	default:
		n.bytes = slices.Insert(n.bytes, at, token...)
	}
}
