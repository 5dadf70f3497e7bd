// Load that lasts for a given time, and the sessions and watches that must survive any load.
//
// test/bench/go/traffic/sustained.go
package main

import (
	"context"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	clockStep    = 10 * time.Millisecond
	clockStepMax = 250 * time.Millisecond
	tickInterval = 250 * time.Millisecond
	retryDelay   = 100 * time.Millisecond
	pauseAfter   = time.Second // of load
	suspectWait  = 2500 * time.Millisecond
	extension    = 4 * time.Second // of the load; starved calls still end before their timeout
	slowBuffer   = 64 << 10        // a larger socket buffer would hide a slow reader from the server
)

var (
	clock   atomic.Int64 // nanoseconds
	resumes atomic.Pointer[time.Time]
)

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

func remainingPause() time.Duration {
	if end := resumes.Load(); end != nil {
		return time.Until(*end)
	}
	return 0
}

// The clock omits the waits that no server causes: the readers' pause, and stalls of this process.
func runClock() {
	last := time.Now()
	for range time.Tick(clockStep) {
		now := time.Now()
		if remainingPause() <= 0 {
			clock.Add(int64(min(now.Sub(last), clockStepMax)))
		}
		last = now
	}
}

// recordWait keeps the longest wait of each name. since is a reading of the clock.
func recordWait(name string, since int64) {
	seconds := time.Duration(clock.Load() - since).Seconds()
	result.lock.Lock()
	defer result.lock.Unlock()
	result.Waits[name] = max(result.Waits[name], seconds)
}

// A slowConn reads at its share of settings.Reader, and not at all during the pause.
type slowConn struct {
	net.Conn
	next time.Time
}

func (c *slowConn) Read(buffer []byte) (int, error) {
	<-time.After(max(time.Until(c.next), remainingPause()))
	n, err := c.Conn.Read(buffer)
	if settings.Reader > 0 {
		// A late wakeup is made up for, but an idle connection saves no credit.
		if earliest := time.Now().Add(-clockStep); c.next.Before(earliest) {
			c.next = earliest
		}
		c.next = c.next.Add(duration(float64(8*n*settings.Connections) / (settings.Reader * 1e6)))
	}
	return n, err
}

func slowed(conn net.Conn) net.Conn {
	if settings.Reader == 0 && settings.Pause == 0 {
		return conn
	}
	check(conn.(*net.TCPConn).SetReadBuffer(slowBuffer))
	return &slowConn{Conn: conn}
}

// Ticks do not wait for each other, so a write that a new leader drops causes no silence.
func tick(load context.Context, admin *clientv3.Client) {
	for ticks := time.Tick(tickInterval); load.Err() == nil; <-ticks {
		go admin.Put(load, prefix+"tick", "")
	}
}

// openSession starts a session and a watch of the ticks. Its result observes them until the load ends.
func openSession(ctx context.Context, c *clientv3.Client) (func(load context.Context), error) {
	granted, err := c.Grant(ctx, settings.TTL)
	if err != nil {
		return nil, err
	}
	renewals, err := c.KeepAlive(forever, granted.ID)
	if err != nil {
		return nil, err
	}
	select {
	case <-renewals: // the client has opened its stream
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	events, err := openWatch(ctx, forever, c, prefix+"tick")
	return func(load context.Context) {
		for last := clock.Load(); load.Err() == nil; {
			select {
			case _, isAlive := <-renewals:
				if !isAlive {
					renewals = nil
					result.lock.Lock()
					result.LostSessions++
					result.lock.Unlock()
				}
			case _, isOpen := <-events:
				if !isOpen {
					events = nil
					record("ticks", errWatchEnded)
				}
				recordWait("silence", last)
				last = clock.Load()
			case <-load.Done():
			}
			if load.Err() != nil {
				recordWait("silence", last)
			}
		}
	}, err
}

// call runs one operation of a worker, and returns whether it succeeded.
func call(parent context.Context, kind string, c *clientv3.Client, n int) bool {
	defer recordWait(kind, clock.Load())
	return attempt(parent, kind, settings.RequestTimeout, func(ctx context.Context) error { return kinds[kind](ctx, c, n) })
}

// sustain keeps each worker on one operation and connection. If workers rotated, all would end up
// in a starved operation, and the load that starves it would stop.
func sustain(clients []*clientv3.Client) {
	var kindOf []string
	for index, kind := range settings.Kinds {
		for range settings.Workers[index] {
			kindOf = append(kindOf, kind)
		}
	}
	time.AfterFunc(pauseAfter, func() { resumes.Store(new(time.Now().Add(duration(settings.Pause)))) })
	end := time.Now().Add(duration(settings.Seconds))
	// The end of the load also ends starvation, so a long wait postpones it. The wait then stands out
	// even against an etcd on a busy machine.
	var isOver atomic.Bool
	since := make([]atomic.Int64, len(kindOf))
	time.AfterFunc(time.Until(end), func() {
		oldest := clock.Load()
		for worker := range since {
			oldest = min(oldest, since[worker].Load())
		}
		if time.Duration(clock.Load()-oldest) > suspectWait {
			<-time.After(extension)
		}
		isOver.Store(true)
	})
	step("requests", len(kindOf), func(worker int) bool {
		kind, chooser := kindOf[worker], rand.New(rand.NewPCG(uint64(worker), 0))
		var usual time.Duration
		for n := worker; !isOver.Load(); n += len(kindOf) {
			ctx, cancel := context.WithCancel(forever)
			if usual > 0 && chooser.Float64() < settings.Cancel {
				time.AfterFunc(time.Duration(chooser.Int64N(int64(usual))), cancel)
			}
			began := time.Now()
			since[worker].Store(clock.Load())
			if call(ctx, kind, clients[worker%settings.Connections], n) {
				usual = time.Since(began)
				if began.Before(end) {
					result.lock.Lock()
					result.Calls[kind]++
					result.lock.Unlock()
				}
			} else if ctx.Err() == nil {
				<-time.After(retryDelay)
			}
			cancel()
		}
		return true
	})
}
