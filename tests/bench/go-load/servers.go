package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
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
	timeout     = 5 * time.Minute
)

var background = context.Background()

// A member is one server process. It is killed when this program ends.
type member struct {
	binary, name, directory, clientURL, peerURL string
	command                                     *exec.Cmd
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
		directory: must(os.MkdirTemp("", "quorate-load-")),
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

func (m *member) start(c cluster, state string) {
	var peers []string
	for _, peer := range c {
		peers = append(peers, peer.name+"="+peer.peerURL)
	}
	m.command = exec.Command(m.binary, "--name", m.name, "--data-dir", m.directory+"/data", "--log-level", "error",
		"--listen-client-urls", m.clientURL, "--advertise-client-urls", m.clientURL,
		"--listen-peer-urls", m.peerURL, "--initial-advertise-peer-urls", m.peerURL,
		"--initial-cluster", strings.Join(peers, ","), "--initial-cluster-state", state,
		"--quota-backend-bytes", fmt.Sprint(8<<30))
	m.command.Stderr = os.Stderr
	m.command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(m.command.Start())
}

func (m *member) kill() {
	signal := syscall.SIGKILL
	if *gentle {
		signal = syscall.SIGTERM
	}
	check(m.command.Process.Signal(signal))
	_ = m.command.Wait() // It reports the signal.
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
	for {
		if response, err := client.Get(ctx, key, options...); err == nil && done(response) {
			return
		}
		check(ctx.Err())
		time.Sleep(10 * time.Millisecond)
	}
}

// leaderClients connects to the leader several times.
func (c cluster) leaderClients() []*clientv3.Client {
	for _, m := range c {
		clients := []*clientv3.Client{m.connect()}
		if status := must(clients[0].Status(background, m.clientURL)); status.Leader == status.Header.MemberId {
			for len(clients) < connections {
				clients = append(clients, m.connect())
			}
			return clients
		}
		clients[0].Close()
	}
	panic("no member is the leader")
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
