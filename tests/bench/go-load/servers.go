package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	connections = 8
	timeout     = 20 * time.Minute
	// No part reaches this quota. etcd maps as much address space.
	quota = 128 << 30
)

var background = context.Background()

// A member is one server process. It is killed when this program ends.
type member struct {
	binary, name, directory, clientURL, peerURL string
	command                                     *process
}

type cluster []*member

var urls int

// freeURL has a loopback address of its own. On 127.0.0.1, another URL or an outgoing connection could take its port.
func freeURL() string {
	urls++
	listener := must(net.Listen("tcp", fmt.Sprintf("127.0.1.%d:0", 1+urls%254)))
	defer listener.Close()
	return "http://" + listener.Addr().String()
}

// add prepares a member that is not started yet.
func (c *cluster) add(binary string) *member {
	added := &member{
		binary:    binary,
		name:      fmt.Sprint("m", len(*c)),
		directory: must(os.MkdirTemp(scratch.directory, "member-")),
		clientURL: freeURL(),
		peerURL:   freeURL(),
	}
	*c = append(*c, added)
	return added
}

// startCluster returns once every member serves linearizable reads.
func startCluster(binary string, size int) cluster {
	var c cluster
	for range size {
		c.add(binary)
	}
	for _, m := range c {
		m.start(c, "new")
	}
	for _, m := range c {
		m.await("any", func(*clientv3.GetResponse) bool { return true })
	}
	return c
}

func (m *member) start(c cluster, state string, flags ...string) {
	var peers []string
	for _, peer := range c {
		peers = append(peers, peer.name+"="+peer.peerURL)
	}
	m.command = startProcess(m.binary, append(flags, "--name", m.name, "--data-dir", m.directory+"/data", "--log-level", "error",
		"--listen-client-urls", m.clientURL, "--advertise-client-urls", m.clientURL,
		"--listen-peer-urls", m.peerURL, "--initial-advertise-peer-urls", m.peerURL,
		"--initial-cluster", strings.Join(peers, ","), "--initial-cluster-state", state,
		"--quota-backend-bytes", fmt.Sprint(quota))...)
}

func (m *member) kill() {
	signal := syscall.SIGKILL
	if *gentle {
		signal = syscall.SIGTERM
	}
	m.command.stop(signal)
}

func (c *cluster) remove() {
	for _, m := range *c {
		m.kill()
		check(os.RemoveAll(m.directory))
	}
}

// connect makes a client that notices within 10 ms when the member starts to listen.
func (m *member) connect() *clientv3.Client {
	retry := backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: 10 * time.Millisecond}
	return must(clientv3.New(clientv3.Config{
		Endpoints:   []string{m.clientURL},
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: timeout})},
	}))
}

// await reads the key until `done` accepts the response.
func (m *member) await(key string, done func(*clientv3.GetResponse) bool, options ...clientv3.OpOption) {
	client := m.connect()
	defer client.Close()
	ctx, cancel := context.WithTimeout(background, timeout)
	defer cancel()
	poll(key, timeout, 10*time.Millisecond, func() error {
		response, err := client.Get(ctx, key, options...)
		if err == nil && !done(response) {
			return errors.New("the member is behind")
		}
		return err
	})
}

func (m *member) status() *clientv3.StatusResponse {
	client := m.connect()
	defer client.Close()
	return must(client.Status(background, m.clientURL))
}

func (c cluster) leader() (leader *member) {
	until("a leader", func() error {
		for _, leader = range c {
			if status := leader.status(); status.Leader == status.Header.MemberId {
				return nil
			}
		}
		return errors.New("no member is the leader")
	})
	return leader
}

// leaderClients connects to the leader several times.
func (c cluster) leaderClients() (clients []*clientv3.Client) {
	for leader := c.leader(); len(clients) < connections; {
		clients = append(clients, leader.connect())
	}
	return clients
}

// until repeats `attempt` until it succeeds, for at most a minute.
func until(awaited string, attempt func() error) {
	poll(awaited, time.Minute, 50*time.Millisecond, attempt)
}

func poll(awaited string, limit, pause time.Duration, attempt func() error) {
	begin := time.Now()
	for err := attempt(); err != nil; err = attempt() {
		if time.Since(begin) > limit {
			fail("timed out waiting for %s: %v", awaited, err)
		}
		time.Sleep(pause)
	}
}

func closeAll(clients []*clientv3.Client) {
	for _, client := range clients {
		client.Close()
	}
}

// procField returns a number from a file of the member in /proc, after the last occurrence of `label`.
func (m *member) procField(file, label string, field int) float64 {
	text := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/%s", m.command.Process.Pid, file))))
	return must(strconv.ParseFloat(strings.Fields(text[strings.LastIndex(text, label)+len(label):])[field], 64))
}

// measure returns the wall time of `work` and the CPU time of all members, in seconds.
func (c cluster) measure(work func()) (wall, cpu float64) {
	used := func() (ticks float64) {
		for _, m := range c {
			ticks += m.procField("stat", ")", 11) + m.procField("stat", ")", 12)
		}
		return ticks
	}
	before, begin := used(), time.Now()
	work()
	return time.Since(begin).Seconds(), (used() - before) / 100
}
