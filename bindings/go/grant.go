//go:build cgo

// The identity and the fenced writes that locks and leadership share.

package quorate

import (
	"context"
	"strconv"
)

// grant is a held lock of any kind, or leadership.
type grant struct {
	*holding
	name, key string
	token     int64
	put       putCall
	commit    commitCall
}

// Name returns the name of the lock, election or recipe.
func (g *grant) Name() string { return g.name }

// Key returns the key that represents this holder.
func (g *grant) Key() string { return g.key }

// Token returns the fencing token, which is greater than that of every earlier holder.
func (g *grant) Token() int64 { return g.token }

// Put is [Client.Put], but fails with [ErrLockLost] and writes nothing after a loss or a release.
// The server checks that in the same transaction.
func (g *grant) Put(ctx context.Context, key string, value []byte, options *PutOptions) (*PutResult, error) {
	return g.client.put(ctx, key, value, options, g.put)
}

// Txn is [Client.Txn], fenced like Put.
func (g *grant) Txn(ctx context.Context, txn Txn) (*TxnResult, error) {
	return g.client.commit(ctx, txn, g.commit)
}

func (g *grant) loss() *Error {
	return newError(ErrLockLost, strconv.Quote(g.name)+" is no longer held", "stop the protected work, then acquire again")
}
