// Live configuration: opening, validating, reading and watching it.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
	"time"
	"unsafe"
)

// ConfigOptions are the checks of a configuration. If new values fail one, all the last good values stay in force.
type ConfigOptions struct {
	// JSON rejects values that are not JSON.
	JSON bool
	// Validator sees each snapshot before it is put in force, and rejects it by returning an error or panicking.
	// Its calls never overlap: they run inside [Client.Config], and later on a goroutine of the configuration's own.
	Validator func(*ConfigSnapshot) error
	// Document reads the configuration document NAME or NAMESPACE/NAME instead of the keys under a prefix.
	Document bool
}

// Config holds the keys under a prefix in memory, and keeps them current until it or its client is closed.
type Config struct {
	client *Client
	handle *handle[*C.quorate_config_t]
	prefix string
}

// Config reads the keys under prefix, and follows their changes. The prefix is a directory: "app" means "app/". The
// options may be nil.
//
// If no server can be reached or the values are rejected, it starts from the disk cache. Without a cache, it
// retries until the deadline of ctx, or for one request timeout if there is none; rejected values then fail it with
// [ErrFailedPrecondition].
func (c *Client) Config(ctx context.Context, prefix string, options *ConfigOptions) (*Config, error) {
	o := orZero(options)
	validator := o.Validator
	var opened *C.quorate_config_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		to := pin(k, &C.quorate_config_options_t{
			struct_size: C.sizeof_quorate_config_options_t,
			json:        flag(o.JSON),
			document:    C.int64_t(flag(o.Document)),
		})
		if validator != nil {
			return C.quorate_config_start(c.handle.in(k), k.text(prefix), to, k.timeout, pin(k, &opened), k.err)
		}
		return C.quorate_config_open(c.handle.in(k), k.text(prefix), to, k.timeout, k.cancel, pin(k, &opened), k.err)
	})
	if err != nil {
		return nil, err
	}
	config := &Config{client: c, prefix: C.GoString(C.quorate_config_prefix(opened))}
	config.handle = newHandle(opened, func(p *C.quorate_config_t) { C.quorate_config_free(&p) })
	if validator == nil {
		return config, nil
	}
	if err := config.validateFirst(ctx, validator); err != nil {
		config.Close()
		return nil, err
	}
	go func() {
		// It fails when the configuration or its client is closed.
		for err := error(nil); err == nil; {
			_, err = config.validateNext(context.Background(), validator)
		}
	}()
	return config, nil
}

// validateFirst returns when a snapshot is in force and saved in the cache directory.
func (c *Config) validateFirst(ctx context.Context, validator func(*ConfigSnapshot) error) (err error) {
	for accepted := false; !accepted; {
		if accepted, err = c.validateNext(ctx, validator); err != nil {
			return err
		}
	}
	return c.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_config_saved(c.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

func (c *Config) validateNext(ctx context.Context, validator func(*ConfigSnapshot) error) (accepted bool, err error) {
	var candidate *C.quorate_config_snapshot_t
	err = c.client.await(ctx, func(k *call) C.quorate_code_t {
		// The configuration has its own time limit, and knows why it has expired.
		return C.quorate_config_next_candidate(c.handle.in(k), C.QUORATE_NO_LIMIT, k.cancel, pin(k, &candidate), k.err)
	})
	if err != nil {
		return false, err
	}
	snapshot := takeConfigSnapshot(candidate)
	rejection := recovering("the validator", func() error { return validator(snapshot) })
	return rejection == nil, invoke(func(k *call) C.quorate_code_t {
		var reason *C.char
		if rejection != nil {
			reason = k.text(requestText(rejection.Error()))
		}
		return C.quorate_config_decide(c.handle.in(k), reason, k.err)
	})
}

func takeConfigSnapshot(snapshot *C.quorate_config_snapshot_t) *ConfigSnapshot {
	defer C.quorate_config_snapshot_free(&snapshot)
	return convertConfigSnapshot(snapshot)
}

// Prefix returns the prefix, with its trailing slash.
func (c *Config) Prefix() string { return c.prefix }

// Get returns a key's current value, and whether there is such a key. Two calls may see different revisions: take a
// [Config.Snapshot] to read keys that belong together.
func (c *Config) Get(key string) ([]byte, bool) {
	var found *C.quorate_config_value_t
	// It fails only for a key that C cannot hold, and leaves found nil.
	_ = invoke(func(k *call) C.quorate_code_t {
		return C.quorate_config_get(c.handle.in(k), k.text(key), pin(k, &found), k.err)
	})
	if found == nil {
		return nil, false
	}
	defer C.quorate_config_value_free(&found)
	return goBytes(found.value, found.value_size), true
}

// Snapshot copies all current values. On a hot path, keep the latest snapshot from [Config.Changes] instead.
func (c *Config) Snapshot() *ConfigSnapshot {
	defer runtime.KeepAlive(c.handle)
	var snapshot *C.quorate_config_snapshot_t
	C.quorate_config_snapshot(c.handle.ptr, &snapshot, nil)
	return takeConfigSnapshot(snapshot)
}

// Changes returns the current snapshot, then each later one that is accepted. A slow reader skips to the newest.
func (c *Config) Changes() (*Stream[*ConfigSnapshot], error) {
	return newStream(c.client, func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_config_watch(c.handle.in(k), queue, userData, watch, k.err)
	}, func(event *C.quorate_event_t) *ConfigSnapshot {
		// Freeing the configuration would end the stream.
		runtime.KeepAlive(c)
		return convertConfigSnapshot(event.config)
	})
}

// ConfigFreshness says how current a configuration is.
type ConfigFreshness struct {
	// State is [StateLive] if the values are the cluster's current ones, and [StateSnapshot] if they come from the
	// cache directory. It is [StateStale] without a server, after a rejection, and once the configuration is closed.
	State CacheState
	// Age is the time since the values were last confirmed as current.
	Age time.Duration
	// Err says why the servers cannot be watched now, or is nil.
	Err error
}

// Freshness returns how current the values are.
func (c *Config) Freshness() ConfigFreshness {
	status := c.status()
	defer C.quorate_config_status_free(&status)
	return ConfigFreshness{nameOf(cacheStates, status.state), duration(status.age_ms), convertError(status.error)}
}

// ConfigRejection says why the newest values are not in force.
type ConfigRejection struct {
	// Revision is the revision of the rejected values.
	Revision int64
	// Key is the key whose value is not JSON, or "".
	Key string
	// Message is the reason, such as the validator's error.
	Message string
}

// Rejection returns why the newest values are not in force, or nil if they are.
func (c *Config) Rejection() *ConfigRejection {
	status := c.status()
	defer C.quorate_config_status_free(&status)
	from := status.rejection
	if from == nil {
		return nil
	}
	return &ConfigRejection{int64(from.revision), C.GoString(from.key), C.GoString(from.message)}
}

func (c *Config) status() (status *C.quorate_config_status_t) {
	defer runtime.KeepAlive(c.handle)
	C.quorate_config_status(c.handle.ptr, &status, nil)
	return status
}

// Close stops the updates, and ends the streams of [Config.Changes]. Reads keep returning the last values.
func (c *Config) Close() {
	defer runtime.KeepAlive(c.handle)
	C.quorate_config_close(c.handle.ptr, nil)
}
