package quorate_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func TestClosingEndsEverythingInUse(t *testing.T) {
	client, observer, ctx := open(t), open(t), t.Context()
	lock := kit.Must(client.Lock(ctx, t.Name(), nil))
	stream := kit.Must(client.Watch(t.Name()+"-idle", nil))
	results := []<-chan error{
		inBackground(func() error { _, err := client.Lock(ctx, t.Name(), nil); return err }),
		inBackground(func() error { _, err := stream.Next(ctx); return err }),
	}
	for range 8 {
		results = append(results, inBackground(func() error {
			for {
				if _, err := client.Get(ctx, t.Name(), nil); err != nil {
					return err
				}
				watch, err := client.Watch(t.Name(), nil)
				if err != nil {
					return err
				}
				watch.Close()
			}
		}))
	}
	kit.Eventually(t, "the waiter is queued", func() bool { return countKeys(t, observer, t.Name()+"/") == 2 })

	other := inBackground(client.Close)
	check(t, client.Close())
	kit.Equal(t, "held locks", countKeys(t, observer, lock.Key()), 1)
	check(t, <-other)
	for _, result := range results {
		matches(t, <-result, quorate.ErrClosed)
	}
	<-lock.Lost()
	_, err := lock.Put(ctx, t.Name(), nil, nil)
	matches(t, err, quorate.ErrClosed)
}

func TestClosingLeavesNoGoroutineOrDescriptor(t *testing.T) {
	use := func() {
		client := open(t) // Stays reachable, so the garbage collector closes nothing.
		kit.Must(client.Lock(t.Context(), t.Name(), nil))
		kit.Must(client.Watch(t.Name(), nil))
		check(t, client.Close())
	}
	descriptors := func() int { return len(kit.Must(os.ReadDir("/dev/fd"))) }
	use() // Starts the library's threads.
	goroutinesBefore, descriptorsBefore := runtime.NumGoroutine(), descriptors()
	for range 3 {
		use()
	}
	kit.Eventually(t, "the goroutines have ended", func() bool { return runtime.NumGoroutine() <= goroutinesBefore })
	kit.Eventually(t, "the descriptors are closed", func() bool { return descriptors() <= descriptorsBefore })
}

func TestBytesSurviveAndTextIsChecked(t *testing.T) {
	client, ctx := open(t), t.Context()
	key := t.Name() + "\x00\xff"
	// cgo rejects a pointer into a struct that also has pointers.
	holder := &struct {
		value [3]byte
		other *int
	}{[3]byte{0, 0xff, 0}, new(int)}
	kit.Must(client.Put(ctx, key, holder.value[:], nil))
	if kv := kit.Must(client.Get(ctx, key, nil)); kv.Key != key || !bytes.Equal(kv.Value, holder.value[:]) {
		t.Errorf("got %+v", kv)
	}

	failure := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"NUL in a name":     failure(client.Lock(ctx, t.Name()+"\x00other", nil)),
		"invalid UTF-8":     failure(client.Lock(ctx, t.Name()+"\xff", nil)),
		"NUL in an option":  failure(quorate.Open(&quorate.Options{User: "root", Password: "a\x00b"})),
		"negative TTL":      failure(client.Lock(ctx, t.Name(), &quorate.LockOptions{TTL: -time.Nanosecond})),
		"negative limit":    failure(client.Range(ctx, quorate.RangeOptions{Limit: -1})),
		"unknown enum":      failure(client.Range(ctx, quorate.RangeOptions{Sort: 99})),
		"zero Compare":      failure(client.Txn(ctx, quorate.Txn{When: make([]quorate.Compare, 1)})),
		"zero Op in a nest": failure(client.Txn(ctx, quorate.Txn{Then: []quorate.Op{quorate.OpTxn(quorate.Txn{Then: make([]quorate.Op, 1)})}})),
	} {
		var e *quorate.Error
		if !errors.As(err, &e) || e.Code != quorate.ErrInvalidArgument || e.NextStep == "" {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOptionsPrintNoSecret(t *testing.T) {
	options := quorate.Options{User: "alice", Password: "hunter2", Token: "hunter2"}
	var printed bytes.Buffer
	fmt.Fprintf(&printed, "%v %+v %#v %s", options, &options, options, kit.Must(json.Marshal(options)))
	slog.New(slog.NewJSONHandler(&printed, nil)).Info("", "options", options, "password", options.Password)
	if text := printed.String(); strings.Contains(text, "hunter2") || !strings.Contains(text, "alice") {
		t.Error(text)
	}
}

func TestNoneOverridesTheEnvironment(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for variable, options := range map[string]quorate.Options{
		"QUORATE_TLS_CA":             {TLSCA: quorate.None},
		"QUORATE_TLS_CERT":           {TLSCert: quorate.None},
		"QUORATE_TLS_KEY":            {TLSKey: quorate.None},
		"QUORATE_TLS_SERVER_NAME":    {TLSServerName: quorate.None},
		"QUORATE_CREDENTIALS":        {Credentials: quorate.None},
		"QUORATE_USER":               {User: quorate.None},
		"QUORATE_PASSWORD":           {Password: quorate.None},
		"QUORATE_PASSWORD_FILE":      {PasswordFile: quorate.None},
		"QUORATE_BACKUP_CREDENTIALS": {BackupCredentials: quorate.None, BackupEndpoints: []string{kit.RefusingAddress(t)}},
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, missing)
			options.Endpoints, options.RequestTimeout = []string{kit.Server.Address}, time.Minute
			_, err := quorate.Open(&quorate.Options{Endpoints: options.Endpoints, BackupEndpoints: options.BackupEndpoints})
			matches(t, err, quorate.ErrInvalidArgument)
			client, err := quorate.Open(&options)
			check(t, err)
			defer client.Close()
			check(t, client.Connected(t.Context()))
		})
	}
}

// blockingHandler passes on the first warning, and blocks until it is released.
type blockingHandler struct {
	slog.Handler
	first    chan slog.Record
	once     sync.Once
	released chan struct{}
}

func (h *blockingHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h *blockingHandler) Handle(_ context.Context, record slog.Record) error {
	h.once.Do(func() { h.first <- record })
	<-h.released
	return nil
}

func TestABlockedLoggerDelaysNoCall(t *testing.T) {
	handler := &blockingHandler{first: make(chan slog.Record, 1), released: make(chan struct{})}
	quorate.SetLogger(slog.New(handler))
	defer quorate.SetLogger(slog.New(slog.DiscardHandler))
	defer close(handler.released)

	client := open(t)
	registration := kit.Must(client.Register(t.Context(), "logged", "127.0.0.1:0", nil))
	if record := <-handler.first; record.Level != slog.LevelWarn || !strings.Contains(record.Message, "port") {
		t.Errorf("got the record %+v", record)
	}
	check(t, registration.Deregister(t.Context()))
	limited, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	check(t, client.Shutdown(limited))
}

func TestATTLWithoutAUnitIsRejected(t *testing.T) {
	client, ctx := open(t), t.Context()
	failure := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"lock":      failure(client.Lock(ctx, t.Name(), &quorate.LockOptions{TTL: 10})),
		"semaphore": failure(client.Semaphore(ctx, t.Name()+"s", 1, &quorate.HoldOptions{TTL: 10})),
		"queue":     failure(client.Queue(t.Name(), &quorate.QueueOptions{TTL: 10})),
		"lease":     failure(client.Lease(ctx, 10)),
		"instance":  failure(client.Register(ctx, t.Name(), "h:1", &quorate.InstanceOptions{TTL: 10})),
	} {
		if !errors.Is(err, quorate.ErrInvalidArgument) || !strings.Contains(err.Error(), "10ns") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestConnectedSaysWhyNoServerResponds(t *testing.T) {
	listener := kit.Must(net.Listen("tcp", "127.0.0.1:0"))
	check(t, listener.Close())
	client := kit.Must(quorate.Open(&quorate.Options{Endpoints: []string{listener.Addr().String()}, RequestTimeout: time.Second}))
	defer client.Close()
	if err := client.Connected(t.Context()); err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("got %v", err)
	}
}

func TestConnectionState(t *testing.T) {
	client := open(t)
	check(t, client.Connected(t.Context()))
	kit.Equal(t, "after a response", client.ConnectionState(), quorate.ConnectionConnected)
	check(t, client.Close())
	kit.Equal(t, "after Close", client.ConnectionState(), quorate.ConnectionClosed)
}
