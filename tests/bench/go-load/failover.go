// The time from a failure of the leader, among three voters, to the next write.

package main

import (
	"context"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// growToThree makes three voters, and spreads the background traffic over them.
func (b *busyCluster) growToThree() {
	if len(b.members) == 3 {
		return
	}
	for index := 1; index < 3; index++ {
		if index == len(b.members) {
			b.addLearner()
		}
		id := b.members[index].status().Header.MemberId
		until("a promotion", func() error {
			_, err := b.clients[0].MemberPromote(background, id)
			return err
		})
	}
	b.traffic.client.SetEndpoints(b.members[0].clientURL, b.members[1].clientURL, b.members[2].clientURL)
}

// killedLeaders measures the death of a process whose host stays up: the kernel closes its connections and refuses new ones.
func (b *busyCluster) killedLeaders() []figure {
	return b.failovers(func(leader *process) { leader.stop(syscall.SIGKILL) })
}

// silentLeaders stands for a dead host: the connections stay open, so the other members must wait for a timeout.
func (b *busyCluster) silentLeaders() []figure {
	return b.failovers(func(leader *process) { check(leader.Process.Signal(syscall.SIGSTOP)) })
}

func (b *busyCluster) failovers(fault func(leader *process)) []figure {
	b.growToThree()
	var times []float64
	for kill := range *kills {
		// The timers of a member's start run out, and the fault falls anywhere between two heartbeats.
		time.Sleep(1500*time.Millisecond + time.Duration(random(-2, kill).IntN(100))*time.Millisecond)
		leader := b.members.leader()
		times = append(times, b.members.failover(leader, fault).Seconds())
		leader.command.stop(syscall.SIGKILL)
		leader.start(b.members, "existing")
		b.awaitCurrent(leader)
	}
	return []figure{{"until the next write, s", median(times)}, {"shortest, s", slices.Min(times)}, {"longest, s", slices.Max(times)}}
}

// failover starts a new put every 10 ms, because one that was forwarded to the dead leader may wait for its timeout.
func (c cluster) failover(leader *member, fault func(leader *process)) time.Duration {
	var survivors []*clientv3.Client
	for _, m := range c {
		if m != leader {
			client := m.connect()
			must(client.Put(background, "failover", ""))
			survivors = append(survivors, client)
		}
	}
	// etcd logs each request that is cancelled, so the other puts may finish.
	defer time.AfterFunc(writeTimeout, func() { closeAll(survivors) })
	ctx, succeeded := context.WithCancel(background)
	defer succeeded()
	begin := time.Now()
	fault(leader.command)
	for attempt := 0; ; attempt++ {
		go func() {
			if _, err := survivors[attempt%len(survivors)].Put(background, "failover", ""); err == nil {
				succeeded()
			}
		}()
		select {
		case <-ctx.Done():
			return time.Since(begin)
		case <-time.After(10 * time.Millisecond):
		}
		if time.Since(begin) > time.Minute {
			fail("no write succeeded within a minute of the leader's failure")
		}
	}
}
