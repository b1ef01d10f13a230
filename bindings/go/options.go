// The options of a client.

package quorate

// #include <quorate.h>
import "C"

import (
	"fmt"
	"log/slog"
	"time"
)

// None is the value of an option that is to stay unset, whatever its environment variable says. It is
// for the TLS and authentication options, BackupCredentials and Zone.
const None = "\x00none"

// Options configure a [Client]. An empty TLS or authentication option defaults to its environment
// variable, such as QUORATE_TLS_CA; [None] overrides that. Files are read again when they change.
type Options struct {
	// Endpoints are the servers of one cluster, as host:port or an http:// or https:// URL. The
	// default is QUORATE_ENDPOINTS, or else 127.0.0.1:2379.
	Endpoints []string
	// Namespace is the namespace of services. The default is "default", or QUORATE_NAMESPACE if
	// Endpoints is empty too.
	Namespace string
	// CacheDir keeps services, policies and configurations across restarts of this program, unless it
	// is "off". The default is QUORATE_CACHE_DIR, or else quorate in the user's cache directory.
	CacheDir string
	// ClientName identifies this program in the servers' logs.
	ClientName string
	// RequestTimeout bounds each request, including failover, but not the wait for a lock, an item, a
	// barrier or a run. The default is 5 s.
	RequestTimeout time.Duration
	// ConnectTimeout bounds one attempt to connect. The default is 2 s.
	ConnectTimeout time.Duration

	// Algorithm chooses among a service's instances. The default is [P2C].
	Algorithm Algorithm
	// Balancer overrides balancer settings by name, such as "panic_threshold". Times are in
	// milliseconds, and switches are 0 or 1.
	Balancer map[string]float64
	// StaticInstances serve while neither a server nor the cache knows their service.
	StaticInstances []StaticInstance
	// Selectors map a service to the instances that servers send, such as "zone=fra-1,subset=20".
	Selectors map[string]string
	// Majority makes a registration wait for a majority of the replicas instead of the first.
	Majority bool

	// TLSCA is a PEM file with the CAs of the servers' certificates. Any TLS option turns TLS on.
	TLSCA string
	// TLSCert is a PEM file with the client's certificate, for mutual TLS.
	TLSCert string
	// TLSKey is a PEM file with the key of that certificate.
	TLSKey string
	// TLSServerName is the name expected in the servers' certificates, instead of each host.
	TLSServerName string
	// Credentials is one PEM file with a key, its certificate and the CA.
	Credentials string
	// User is the user to log in as.
	User string
	// Password is the user's password.
	Password Secret
	// PasswordFile is a file with the user's password.
	PasswordFile string
	// Token is a JWT to send instead of logging in.
	Token Secret

	// BackupEndpoints are the servers of a standby cluster. If Endpoints is empty too, the default is
	// QUORATE_BACKUP_ENDPOINTS.
	BackupEndpoints []string
	// BackupCredentials is a credentials file for a standby cluster with a CA of its own.
	BackupCredentials string

	// Caller is the service that this program calls as: name or namespace/name. The default is
	// QUORATE_CALLER, or else the first service that it registers.
	Caller string
	// Zone is this program's zone. The default is QUORATE_ZONE, or else the zone of the first instance
	// that it registers.
	Zone string
	// IgnorePolicies makes picks and admission behave as if no service had a policy.
	IgnorePolicies bool
	// AdmitWithoutPolicy makes admission accept every call while no server is reachable and the disk
	// cache lacks the policy.
	AdmitWithoutPolicy bool
}

// Secret is a string that fmt, log/slog and encoding/json print as "[redacted]".
type Secret string

const redacted = "[redacted]"

// Format implements [fmt.Formatter].
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, redacted) }

// MarshalText implements [encoding.TextMarshaler].
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// LogValue implements [slog.LogValuer].
func (Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// Algorithm is a load-balancing algorithm. Each gives an instance the share of its weight.
type Algorithm int32

// The algorithms.
const (
	P2C                Algorithm = C.QUORATE_P2C                  // The better of two weighted draws, by latency and load.
	WeightedRandom     Algorithm = C.QUORATE_WEIGHTED_RANDOM      // One weighted draw.
	WeightedRoundRobin Algorithm = C.QUORATE_WEIGHTED_ROUND_ROBIN // Evenly spaced, without chance.
	Maglev             Algorithm = C.QUORATE_MAGLEV               // Consistent hashing.
)

// StaticInstance is an instance that is known in advance.
type StaticInstance struct {
	Service string
	// Address is host:port.
	Address string
	// Options may be nil.
	Options *InstanceOptions
}

func (o *Options) native(k *call) *C.quorate_client_options_t {
	if o == nil {
		return nil
	}
	to := new(C.quorate_client_options_t)
	C.quorate_client_options_init(to, C.sizeof_quorate_client_options_t)
	to.endpoints, to.endpoint_count = k.texts(o.Endpoints)
	to.default_namespace = k.optionalText(o.Namespace)
	to.cache_dir = k.optionalText(o.CacheDir)
	to.client_name = k.optionalText(o.ClientName)
	setDuration(&to.request_timeout_ms, o.RequestTimeout)
	setDuration(&to.connect_timeout_ms, o.ConnectTimeout)

	to.algorithm = C.int32_t(o.Algorithm)
	var settings []C.quorate_setting_t
	for name, value := range o.Balancer {
		settings = append(settings, C.quorate_setting_t{name: k.text(name), value: C.double(value)})
	}
	to.balancer, to.balancer_count = array(k, settings)
	var instances []C.quorate_static_instance_t
	for _, instance := range o.StaticInstances {
		instances = append(instances, C.quorate_static_instance_t{
			service: k.text(instance.Service),
			address: k.text(instance.Address),
			options: instance.Options.native(k),
		})
	}
	to.static_instances, to.static_instance_count = array(k, instances)
	to.selectors, to.selector_count = k.labels(o.Selectors)
	to.majority = flag(o.Majority)

	to.tls_ca = k.override(o.TLSCA)
	to.tls_cert = k.override(o.TLSCert)
	to.tls_key = k.override(o.TLSKey)
	to.tls_server_name = k.override(o.TLSServerName)
	to.credentials = k.override(o.Credentials)
	to.user = k.override(o.User)
	to.password = k.override(string(o.Password))
	to.password_file = k.override(o.PasswordFile)
	to.token = k.override(string(o.Token))

	to.backup_endpoints, to.backup_endpoint_count = k.texts(o.BackupEndpoints)
	to.backup_credentials = k.override(o.BackupCredentials)
	to.caller = k.optionalText(o.Caller)
	to.zone = k.override(o.Zone)
	to.ignore_policies = flag(o.IgnorePolicies)
	to.admit_without_policy = C.int64_t(flag(o.AdmitWithoutPolicy))
	return to
}

// override passes an option that has an environment variable: NULL leaves that in force, and "" does not.
func (k *call) override(option string) *C.char {
	if option == None {
		return k.text("")
	}
	return k.optionalText(option)
}
