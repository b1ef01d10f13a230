// Reading and writing keys.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"unsafe"
)

// KeyValue is one version of a key. Keys and values are arbitrary bytes.
type KeyValue struct {
	Key   string
	Value []byte
	// CreateRevision is the revision at which the key was last created.
	CreateRevision int64
	// ModRevision is the revision of its last change.
	ModRevision int64
	// Version counts its changes since the creation, which is 1.
	Version int64
	// Lease is the id of the lease that it is attached to, or 0.
	Lease int64
}

func convertKeyValue(kv *C.quorate_key_value_t) KeyValue {
	return KeyValue{
		Key:            goString(kv.key, kv.key_size),
		Value:          goBytes(kv.value, kv.value_size),
		CreateRevision: int64(kv.create_revision),
		ModRevision:    int64(kv.mod_revision),
		Version:        int64(kv.version),
		Lease:          int64(kv.lease),
	}
}

// PutOptions are the options of a write.
type PutOptions struct {
	// Lease is the id of a lease whose end deletes the key.
	Lease int64
	// Previous requests the version that the write replaces.
	Previous bool
}

func (o *PutOptions) native() *C.quorate_put_options_t {
	if o == nil {
		return nil
	}
	to := new(C.quorate_put_options_t)
	C.quorate_put_options_init(to, C.sizeof_quorate_put_options_t)
	to.lease = C.int64_t(o.Lease)
	to.previous = flag(o.Previous)
	return to
}

// PutResult is the result of a write.
type PutResult struct {
	// Revision is the store's revision right after the write.
	Revision int64
	// Previous is the replaced version, if it was requested and there was one.
	Previous *KeyValue
}

func convertPutResult(result *C.quorate_put_result_t) PutResult {
	return PutResult{int64(result.revision), convertOptional(result.previous, convertKeyValue)}
}

// Put writes a key. After [ErrUnavailable], [ErrTimeout] or [ErrCancelled], the write may have taken
// effect.
func (c *Client) Put(ctx context.Context, key string, value []byte, options *PutOptions) (*PutResult, error) {
	return c.put(ctx, key, value, options, func(k *call, p putArguments, result **C.quorate_put_result_t) C.quorate_code_t {
		return C.quorate_put(c.handle.in(k), p.key, p.keySize, p.value, p.valueSize, p.options, k.timeout, k.cancel, result, k.err)
	})
}

// putCall starts a plain or a fenced write.
type putCall func(*call, putArguments, **C.quorate_put_result_t) C.quorate_code_t

type putArguments struct {
	key, value         unsafe.Pointer
	keySize, valueSize C.size_t
	options            *C.quorate_put_options_t
}

func (c *Client) put(ctx context.Context, key string, value []byte, options *PutOptions, write putCall) (*PutResult, error) {
	var result *C.quorate_put_result_t
	defer C.quorate_put_result_free(&result)
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return write(k, putArguments{k.key(key), k.bytes(value), size(key), size(value), options.native()}, pin(k, &result))
	})
	return convertOptional(result, convertPutResult), err
}

// GetOptions are the options of [Client.Get].
type GetOptions struct {
	// Revision reads the key as it was at that revision.
	Revision int64
	// Serializable reads from one server without a quorum, so the result may be stale.
	Serializable bool
}

// Get reads a key. It returns nil if the key does not exist.
func (c *Client) Get(ctx context.Context, key string, options *GetOptions) (*KeyValue, error) {
	o := orZero(options)
	var found *C.quorate_key_value_t
	defer C.quorate_key_value_free(&found)
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_get(c.handle.in(k), k.key(key), size(key), C.int64_t(o.Revision), C.bool(o.Serializable),
			k.timeout, k.cancel, pin(k, &found), k.err)
	})
	return convertOptional(found, convertKeyValue), err
}

// Sort is the field by which a range is ordered.
type Sort int32

// The sort orders.
const (
	SortByKey            Sort = C.QUORATE_SORT_KEY
	SortByVersion        Sort = C.QUORATE_SORT_VERSION
	SortByCreateRevision Sort = C.QUORATE_SORT_CREATE_REVISION
	SortByModRevision    Sort = C.QUORATE_SORT_MOD_REVISION
	SortByValue          Sort = C.QUORATE_SORT_VALUE
)

// RangeOptions select keys by Prefix, or by Start and End. If all three are empty, they select every
// key.
type RangeOptions struct {
	Prefix string
	// Start is the first key of the range.
	Start string
	// End is the first key after the range. If it is empty, the range has no end.
	End string
	// Limit is the largest number of keys to return. Zero is no limit.
	Limit int
	// Revision reads the range as it was at that revision.
	Revision int64
	// MaxCreateRevision leaves out the keys that were created after that revision.
	MaxCreateRevision int64
	Sort              Sort
	Descending        bool
	// KeysOnly leaves out the values.
	KeysOnly bool
	// CountOnly leaves out the keys too.
	CountOnly bool
	// Serializable reads from one server without a quorum, so the result may be stale.
	Serializable bool
}

func (o *RangeOptions) native(k *call) *C.quorate_range_options_t {
	to := new(C.quorate_range_options_t)
	C.quorate_range_options_init(to, C.sizeof_quorate_range_options_t)
	if o.Prefix != "" || (o.Start == "" && o.End == "") {
		to.prefix, to.prefix_size = k.key(o.Prefix), size(o.Prefix)
	}
	if o.Start != "" {
		to.start, to.start_size = k.key(o.Start), size(o.Start)
	}
	if o.End != "" {
		to.end, to.end_size = k.key(o.End), size(o.End)
	}
	to.limit = k.uint32(o.Limit, "the limit")
	to.revision = C.int64_t(o.Revision)
	to.max_create_revision = C.int64_t(o.MaxCreateRevision)
	to.sort = C.int32_t(o.Sort)
	to.descending = flag(o.Descending)
	to.keys_only = flag(o.KeysOnly)
	to.count_only = flag(o.CountOnly)
	to.serializable = flag(o.Serializable)
	return to
}

// RangeResult is the result of reading a range.
type RangeResult struct {
	KVs []KeyValue
	// Count is the number of keys in the range, whatever the limit.
	Count int64
	// Revision is the store's revision at the read.
	Revision int64
	// More reports whether the limit left keys out.
	More bool
}

func convertRangeResult(result *C.quorate_range_result_t) RangeResult {
	return RangeResult{
		KVs:      convertAll(result.kvs, result.kv_count, convertKeyValue),
		Count:    int64(result.count),
		Revision: int64(result.revision),
		More:     bool(result.more),
	}
}

// Range reads a range of keys.
func (c *Client) Range(ctx context.Context, options RangeOptions) (*RangeResult, error) {
	var result *C.quorate_range_result_t
	defer C.quorate_range_result_free(&result)
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_range(c.handle.in(k), options.native(k), k.timeout, k.cancel, pin(k, &result), k.err)
	})
	return convertOptional(result, convertRangeResult), err
}

// Delete deletes a key, and returns the number of deleted keys.
func (c *Client) Delete(ctx context.Context, key string) (int64, error) {
	return c.delete(ctx, key, false)
}

// DeletePrefix deletes all keys with a prefix, which must not be empty, and returns their number.
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (int64, error) {
	return c.delete(ctx, prefix, true)
}

func (c *Client) delete(ctx context.Context, key string, prefix bool) (int64, error) {
	var deleted C.uint64_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_delete(c.handle.in(k), k.key(key), size(key), C.bool(prefix),
			k.timeout, k.cancel, pin(k, &deleted), k.err)
	})
	return int64(deleted), err
}

// Compact discards the history before a revision.
func (c *Client) Compact(ctx context.Context, revision int64) error {
	return c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_compact(c.handle.in(k), C.int64_t(revision), k.timeout, k.cancel, k.err)
	})
}
