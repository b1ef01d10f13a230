// Transactions.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"slices"
)

// Txn is a transaction: if all conditions of When hold, it applies Then, and else Otherwise. All of
// its writes have one revision.
type Txn struct {
	When      []Compare
	Then      []Op
	Otherwise []Op
}

// Comparison relates a stored value to a given one.
type Comparison int32

// The comparisons. With Greater, the stored value must be the greater one.
const (
	Equal    Comparison = C.QUORATE_EQUAL
	NotEqual Comparison = C.QUORATE_NOT_EQUAL
	Greater  Comparison = C.QUORATE_GREATER
	Less     Comparison = C.QUORATE_LESS
)

// Compare is a condition of a transaction.
type Compare struct {
	prefix bool
	add    func(k *call, txn *C.quorate_txn_t, prefix C.bool) C.quorate_code_t
}

// Exists holds if the key exists.
func Exists(key string) Compare { return CompareCreateRevision(key, Greater, 0) }

// Missing holds if the key does not exist.
func Missing(key string) Compare { return CompareCreateRevision(key, Equal, 0) }

// CompareValue compares a key's value. It never holds for a missing key.
func CompareValue(key string, comparison Comparison, value []byte) Compare {
	copied := string(value)
	return Compare{add: func(k *call, txn *C.quorate_txn_t, prefix C.bool) C.quorate_code_t {
		return C.quorate_txn_when_value(txn, k.key(key), size(key), prefix, C.int32_t(comparison),
			k.key(copied), size(copied), k.err)
	}}
}

// CompareVersion compares a key's version, which is 0 for a missing key.
func CompareVersion(key string, comparison Comparison, version int64) Compare {
	return compareNumber(key, C.QUORATE_TARGET_VERSION, comparison, version)
}

// CompareCreateRevision compares the revision that created a key, which is 0 for a missing key.
func CompareCreateRevision(key string, comparison Comparison, revision int64) Compare {
	return compareNumber(key, C.QUORATE_TARGET_CREATE_REVISION, comparison, revision)
}

// CompareModRevision compares the revision of a key's last change, which is 0 for a missing key.
func CompareModRevision(key string, comparison Comparison, revision int64) Compare {
	return compareNumber(key, C.QUORATE_TARGET_MOD_REVISION, comparison, revision)
}

// CompareLease compares the id of a key's lease, which is 0 if it has none.
func CompareLease(key string, comparison Comparison, lease int64) Compare {
	return compareNumber(key, C.QUORATE_TARGET_LEASE, comparison, lease)
}

func compareNumber(key string, target C.int32_t, comparison Comparison, number int64) Compare {
	return Compare{add: func(k *call, txn *C.quorate_txn_t, prefix C.bool) C.quorate_code_t {
		return C.quorate_txn_when_number(txn, k.key(key), size(key), prefix, target, C.int32_t(comparison),
			C.int64_t(number), k.err)
	}}
}

// Prefix returns the same condition for every key that begins with this one's key.
func (c Compare) Prefix() Compare {
	c.prefix = true
	return c
}

// Op is an operation of a transaction.
type Op struct {
	add func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t
}

// OpPut writes a key.
func OpPut(key string, value []byte, options *PutOptions) Op {
	copied, o := string(value), orZero(options)
	return Op{func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t {
		return C.quorate_txn_put(txn, branch, k.key(key), size(key), k.key(copied), size(copied), o.native(), k.err)
	}}
}

// OpGet reads a key. Its result is a range of at most one key.
func OpGet(key string) Op {
	return Op{func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t {
		return C.quorate_txn_get(txn, branch, k.key(key), size(key), k.err)
	}}
}

// OpRange reads a range of keys.
func OpRange(options RangeOptions) Op {
	return Op{func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t {
		return C.quorate_txn_range(txn, branch, options.native(k), k.err)
	}}
}

// OpDelete deletes a key.
func OpDelete(key string) Op { return opDelete(key, false) }

// OpDeletePrefix deletes all keys with a prefix, which must not be empty.
func OpDeletePrefix(prefix string) Op { return opDelete(prefix, true) }

func opDelete(key string, prefix C.bool) Op {
	return Op{func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t {
		return C.quorate_txn_delete(txn, branch, k.key(key), size(key), prefix, k.err)
	}}
}

// OpTxn nests a transaction.
func OpTxn(nested Txn) Op {
	// Copies, so that a transaction cannot come to contain itself.
	nested = Txn{slices.Clone(nested.When), slices.Clone(nested.Then), slices.Clone(nested.Otherwise)}
	return Op{func(k *call, txn *C.quorate_txn_t, branch C.int32_t) C.quorate_code_t {
		return nested.with(k, func(built *C.quorate_txn_t) C.quorate_code_t {
			return C.quorate_txn_nested(txn, branch, built, k.err)
		})
	}}
}

// with builds the transaction in C and passes it to use. It stops at the first error.
func (t Txn) with(k *call, use func(*C.quorate_txn_t) C.quorate_code_t) C.quorate_code_t {
	var txn *C.quorate_txn_t
	if code := C.quorate_txn_open(&txn, k.err); code != C.QUORATE_OK {
		return code
	}
	defer C.quorate_txn_free(&txn)
	for _, compare := range t.When {
		if compare.add == nil {
			k.reject("a transaction has a zero Compare")
		}
		if code := compare.add(k, txn, C.bool(compare.prefix)); code != C.QUORATE_OK {
			return code
		}
	}
	for branch, ops := range [][]Op{C.QUORATE_THEN: t.Then, C.QUORATE_OTHERWISE: t.Otherwise} {
		for _, op := range ops {
			if op.add == nil {
				k.reject("a transaction has a zero Op")
			}
			if code := op.add(k, txn, C.int32_t(branch)); code != C.QUORATE_OK {
				return code
			}
		}
	}
	return use(txn)
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Succeeded reports whether all conditions held.
	Succeeded bool
	// Revision is the store's revision right after the transaction.
	Revision int64
	// Results has one entry for each operation of the applied branch.
	Results []OpResult
}

// OpResult is the result of one operation. Only the field for the operation's kind is not nil.
type OpResult struct {
	Put    *PutResult
	Range  *RangeResult
	Delete *DeleteResult
	Txn    *TxnResult
}

// DeleteResult is the result of a deletion in a transaction.
type DeleteResult struct {
	// Deleted is the number of deleted keys.
	Deleted int64
}

func convertTxnResult(result *C.quorate_txn_result_t) TxnResult {
	return TxnResult{
		Succeeded: bool(result.succeeded),
		Revision:  int64(result.revision),
		Results:   convertAll(result.results, result.result_count, convertOpResult),
	}
}

func convertOpResult(result *C.quorate_op_result_t) OpResult {
	if result.op == C.QUORATE_OP_DELETE {
		return OpResult{Delete: &DeleteResult{int64(result.deleted)}}
	}
	return OpResult{
		Put:   convertOptional(result.put, convertPutResult),
		Range: convertOptional(result._range, convertRangeResult),
		Txn:   convertOptional(result.txn, convertTxnResult),
	}
}

// Txn commits a transaction. Conditions that do not hold are no error: see [TxnResult.Succeeded].
func (c *Client) Txn(ctx context.Context, txn Txn) (*TxnResult, error) {
	return c.commit(ctx, txn, func(k *call, built *C.quorate_txn_t, result **C.quorate_txn_result_t) C.quorate_code_t {
		return C.quorate_txn_commit(c.handle.in(k), built, k.timeout, k.cancel, result, k.err)
	})
}

// commitCall starts a plain or a fenced transaction.
type commitCall func(*call, *C.quorate_txn_t, **C.quorate_txn_result_t) C.quorate_code_t

func (c *Client) commit(ctx context.Context, txn Txn, send commitCall) (*TxnResult, error) {
	var result *C.quorate_txn_result_t
	defer C.quorate_txn_result_free(&result)
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return txn.with(k, func(built *C.quorate_txn_t) C.quorate_code_t { return send(k, built, pin(k, &result)) })
	})
	return convertOptional(result, convertTxnResult), err
}
