// Commands for keys and transactions.

package main

import (
	"context"
	"strconv"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"put": func(ctx context.Context, a arguments, out fields) {
			out.putResult(must(writer[keyWriter](a).Put(ctx, a.needed("key"), a.bytes("value"), putOptions(a))))
		},
		"get": func(ctx context.Context, a arguments, out fields) {
			options := quorate.GetOptions{Revision: a.int64("revision"), Serializable: a.flag("serializable")}
			if kv := must(client(a).Get(ctx, a.needed("key"), &options)); kv != nil {
				out.keyValue(*kv)
			} else {
				out.set("none", true)
			}
		},
		"range": func(ctx context.Context, a arguments, out fields) {
			result := must(client(a).Range(ctx, rangeOptions(a)))
			out.rangeResult(result)
			out.set("revision", result.Revision)
		},
		"delete": func(ctx context.Context, a arguments, out fields) {
			remove := (*quorate.Client).Delete
			if a.flag("prefix") {
				remove = (*quorate.Client).DeletePrefix
			}
			out.set("deleted", must(remove(client(a), ctx, a.needed("key"))))
		},
		"txn": func(ctx context.Context, a arguments, out fields) {
			result := must(writer[keyWriter](a).Txn(ctx, transaction(a)))
			out.txnResult(result)
			out.set("revision", result.Revision)
		},
		"compact": func(ctx context.Context, a arguments, _ fields) {
			check(client(a).Compact(ctx, a.int64("revision")))
		},
	})
}

type keyWriter interface {
	Put(ctx context.Context, key string, value []byte, options *quorate.PutOptions) (*quorate.PutResult, error)
	Txn(ctx context.Context, txn quorate.Txn) (*quorate.TxnResult, error)
}

// leaseID reads a decimal id, or the name of a lease.
func leaseID(a arguments, key string) int64 {
	if !a.has(key) {
		return 0
	}
	name := a.text(key)
	if id, err := strconv.ParseInt(name, 10, 64); err == nil {
		return id
	}
	return lookup[*quorate.Lease](name).ID()
}

func putOptions(a arguments) *quorate.PutOptions {
	return &quorate.PutOptions{Lease: leaseID(a, "lease"), Previous: a.flag("previous")}
}

var sorts = map[string]quorate.Sort{
	"key":             quorate.SortByKey,
	"version":         quorate.SortByVersion,
	"create_revision": quorate.SortByCreateRevision,
	"mod_revision":    quorate.SortByModRevision,
	"value":           quorate.SortByValue,
}

func rangeOptions(a arguments) quorate.RangeOptions {
	if !a.has("prefix") && !a.has("start") && !a.has("end") {
		fail("host:zero", "a range without bounds is the empty prefix")
	}
	return quorate.RangeOptions{
		Prefix:            a.text("prefix"),
		Start:             a.text("start"),
		End:               a.text("end"),
		Limit:             a.int("limit"),
		Revision:          a.int64("revision"),
		MaxCreateRevision: a.int64("max_create_revision"),
		Sort:              choice(a, "sort", sorts),
		Descending:        a.flag("descending"),
		KeysOnly:          a.flag("keys_only"),
		CountOnly:         a.flag("count_only"),
		Serializable:      a.flag("serializable"),
	}
}

func transaction(a arguments) quorate.Txn {
	return quorate.Txn{When: numbered(a, "when", comparison), Then: numbered(a, "then", op), Otherwise: numbered(a, "otherwise", op)}
}

var symbols = map[string]quorate.Comparison{"==": quorate.Equal, "!=": quorate.NotEqual, ">": quorate.Greater, "<": quorate.Less}

func comparison(a arguments) (compare quorate.Compare) {
	key, symbol := a.needed("key"), choice(a, "symbol", symbols)
	switch kind := a.needed("kind"); kind {
	case "exists":
		compare = quorate.Exists(key)
	case "missing":
		compare = quorate.Missing(key)
	case "value":
		compare = quorate.CompareValue(key, symbol, a.bytes("value"))
	case "version":
		compare = quorate.CompareVersion(key, symbol, a.int64("value"))
	case "create_revision":
		compare = quorate.CompareCreateRevision(key, symbol, a.int64("value"))
	case "mod_revision":
		compare = quorate.CompareModRevision(key, symbol, a.int64("value"))
	case "lease":
		compare = quorate.CompareLease(key, symbol, leaseID(a, "value"))
	default:
		fail("performer:malformed", kind)
	}
	if a.flag("prefix") {
		return compare.Prefix()
	}
	return compare
}

func op(a arguments) (made quorate.Op) {
	switch kind := a.needed("op"); {
	case kind == "put":
		made = quorate.OpPut(a.needed("key"), a.bytes("value"), putOptions(a))
	case kind == "get":
		made = quorate.OpGet(a.needed("key"))
	case kind == "range":
		made = quorate.OpRange(rangeOptions(a))
	case kind == "delete" && a.flag("prefix"):
		made = quorate.OpDeletePrefix(a.needed("key"))
	case kind == "delete":
		made = quorate.OpDelete(a.needed("key"))
	case kind == "txn":
		made = quorate.OpTxn(transaction(a))
	default:
		fail("performer:malformed", kind)
	}
	return made
}

func (f fields) keyValue(kv quorate.KeyValue) {
	f.set("key", kv.Key, "value", kv.Value, "version", kv.Version, "lease", kv.Lease)
	f.set("create_revision", kv.CreateRevision, "mod_revision", kv.ModRevision)
}

func (f fields) previous(kv *quorate.KeyValue) {
	if kv != nil {
		f.set("previous", kv.Value)
	}
}

func (f fields) putResult(result *quorate.PutResult) {
	f.set("revision", result.Revision)
	f.previous(result.Previous)
}

func (f fields) rangeResult(result *quorate.RangeResult) {
	f.set("count", result.Count, "more", result.More, "kvs", len(result.KVs))
	for i, kv := range result.KVs {
		f.under("kv", i).keyValue(kv)
	}
}

func (f fields) txnResult(result *quorate.TxnResult) {
	f.set("succeeded", result.Succeeded, "results", len(result.Results))
	for i, one := range result.Results {
		switch f := f.under("result", i); {
		case one.Put != nil:
			f.set("kind", "put")
			f.putResult(one.Put)
		case one.Range != nil:
			f.set("kind", "range")
			f.rangeResult(one.Range)
		case one.Delete != nil:
			f.set("kind", "delete", "deleted", one.Delete.Deleted)
		default:
			f.set("kind", "txn")
			f.txnResult(one.Txn)
		}
	}
}
