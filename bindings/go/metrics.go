// The client's counters, and the state of its servers.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
)

// Metrics are a client's counters since it was opened, and its gauges. The JSON names are those of the other SDKs.
type Metrics struct {
	Retries             uint64 `json:"retries"`              // calls repeated after a failed attempt
	ServerFailures      uint64 `json:"server_failures"`      // servers set aside because they failed
	StreamReconnects    uint64 `json:"stream_reconnects"`    // watch and lease streams opened again after they broke
	LeasesLost          uint64 `json:"leases_lost"`          // leases that expired, were revoked elsewhere, or were not renewed in time
	SessionsOpened      uint64 `json:"sessions_opened"`      // registry sessions on which a server responded
	SessionsResumed     uint64 `json:"sessions_resumed"`     // of these, those that found all registrations unchanged
	SessionsBroken      uint64 `json:"sessions_broken"`      // sessions that broke or missed heartbeats
	Heartbeats          uint64 `json:"heartbeats"`           // heartbeats sent
	Registrations       uint64 `json:"registrations"`        // instances that the client keeps registered now
	ServicesUnknown     uint64 `json:"services_unknown"`     // subscribed services of which nothing is known yet
	ServicesLive        uint64 `json:"services_live"`        // subscribed services in StateLive
	ServicesStale       uint64 `json:"services_stale"`       // subscribed services in StateStale
	ServicesSnapshot    uint64 `json:"services_snapshot"`    // subscribed services in StateSnapshot
	ServicesStatic      uint64 `json:"services_static"`      // subscribed services in StateStatic
	Picks               uint64 `json:"picks"`                // picks from the services that are subscribed now
	Resyncs             uint64 `json:"resyncs"`              // services fetched whole because a message was missing or did not fit
	HashMismatches      uint64 `json:"hash_mismatches"`      // of these, those whose content and hash disagreed
	EmptiesRefused      uint64 `json:"empties_refused"`      // messages rejected because they would have emptied a service without a reason
	ShrinksHeld         uint64 `json:"shrinks_held"`         // messages held until confirmed because they would have removed most of a service
	CacheFilesBad       uint64 `json:"cache_files_bad"`      // files in the cache directory that could not be used
	CacheFilesWritten   uint64 `json:"cache_files_written"`  // services written to the cache directory
	CacheFilesFailed    uint64 `json:"cache_files_failed"`   // services that could not be written there
	BackupConnected     uint64 `json:"backup_connected"`     // 1 if the client has a registry session with its backup cluster
	BackupRegistrations uint64 `json:"backup_registrations"` // its instances that are registered in the backup cluster
	BackupServices      uint64 `json:"backup_services"`      // services that it discovers from the backup cluster
	BackupPromoted      uint64 `json:"backup_promoted"`      // 1 if keys, leases and locks use the backup cluster, which was promoted
}

// Metrics reads the client's metrics from memory.
func (c *Client) Metrics() Metrics {
	defer runtime.KeepAlive(c.handle)
	from := C.quorate_metrics_t{struct_size: C.sizeof_quorate_metrics_t}
	C.quorate_metrics(c.handle.ptr, &from, nil)
	return Metrics{
		Retries:             uint64(from.retries),
		ServerFailures:      uint64(from.server_failures),
		StreamReconnects:    uint64(from.stream_reconnects),
		LeasesLost:          uint64(from.leases_lost),
		SessionsOpened:      uint64(from.sessions_opened),
		SessionsResumed:     uint64(from.sessions_resumed),
		SessionsBroken:      uint64(from.sessions_broken),
		Heartbeats:          uint64(from.heartbeats),
		Registrations:       uint64(from.registrations),
		ServicesUnknown:     uint64(from.services_unknown),
		ServicesLive:        uint64(from.services_live),
		ServicesStale:       uint64(from.services_stale),
		ServicesSnapshot:    uint64(from.services_snapshot),
		ServicesStatic:      uint64(from.services_static),
		Picks:               uint64(from.picks),
		Resyncs:             uint64(from.resyncs),
		HashMismatches:      uint64(from.hash_mismatches),
		EmptiesRefused:      uint64(from.empties_refused),
		ShrinksHeld:         uint64(from.shrinks_held),
		CacheFilesBad:       uint64(from.cache_files_bad),
		CacheFilesWritten:   uint64(from.cache_files_written),
		CacheFilesFailed:    uint64(from.cache_files_failed),
		BackupConnected:     uint64(from.backup_connected),
		BackupRegistrations: uint64(from.backup_registrations),
		BackupServices:      uint64(from.backup_services),
		BackupPromoted:      uint64(from.backup_promoted),
	}
}

// ServerStatus is the state of one of the client's endpoints.
type ServerStatus struct {
	// Address is the endpoint, as the client was given it.
	Address string
	// Backup is set for a backup endpoint.
	Backup bool
	// Active is set if the client uses this server's cluster for keys, leases and locks.
	Active bool
	// Info is the server's response, or nil.
	Info *ServerInfo
	// Err says why there is no response.
	Err error
}

// ServerInfo is a server's report of its own state.
type ServerInfo struct {
	// Version is the version of the protocol that it speaks.
	Version   string
	MemberID  uint64
	ClusterID uint64
	// Leader is the member id of the leader that it knows, or 0.
	Leader           uint64
	Term             uint64
	RaftIndex        uint64
	RaftAppliedIndex uint64
	// Revision is the store's revision.
	Revision int64
	// DBSize is the store's size in bytes.
	DBSize uint64
	// Problems are the faults that it reports.
	Problems []string
}

// ServerStatus queries all endpoints concurrently, and returns their states in the order of the options. Each has
// the request timeout to respond.
func (c *Client) ServerStatus(ctx context.Context) ([]ServerStatus, error) {
	var list *C.quorate_server_list_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_server_status(c.handle.in(k), k.timeout, k.cancel, pin(k, &list), k.err)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_server_list_free(&list)
	return convertAll(list.servers, list.server_count, convertServerStatus), nil
}

func convertServerStatus(from *C.quorate_server_t) ServerStatus {
	status := ServerStatus{
		Address: C.GoString(from.address),
		Backup:  bool(from.backup),
		Active:  bool(from.active),
		Err:     convertError(from.error),
	}
	if status.Err == nil {
		status.Info = &ServerInfo{
			Version:          C.GoString(from.version),
			MemberID:         uint64(from.member_id),
			ClusterID:        uint64(from.cluster_id),
			Leader:           uint64(from.leader),
			Term:             uint64(from.term),
			RaftIndex:        uint64(from.raft_index),
			RaftAppliedIndex: uint64(from.raft_applied_index),
			Revision:         int64(from.revision),
			DBSize:           uint64(from.db_size),
			Problems:         convertAll(from.problems, from.problem_count, func(text *C.char) string { return C.GoString(text) }),
		}
	}
	return status
}
