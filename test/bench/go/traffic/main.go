// Command traffic runs the client program of one seed of "make compare-load".
//
//	traffic prepare|run|vanish SETTINGS
//
// SETTINGS is JSON. "prepare" creates the keys and users, and "run" runs the program. Both print
// the durations, longest waits and failures as one line of JSON. "vanish" runs the program too, but
// prints a line halfway through and waits to be killed.
//
// test/bench/go/traffic/main.go
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	fillSize     = 8000 // bytes per value
	fillWriters  = 50
	idleOpeners  = 100
	streamWindow = 64 << 10         // bytes; gRPC's initial window
	runLimit     = 30 * time.Second // ends a slow run, which is then a finding about time
)

// trial.py sets these, most of them from a Program of scenarios.py.
var settings struct {
	Endpoint, Leader, Source        string
	TLS                             *transport.TLSInfo
	Users                           bool
	Kinds, Background               []string
	Concurrency, Rounds             int
	Connections, Size, Keys, Fill   int
	RequestTimeout, ConnectDeadline float64
	Cutoff                          float64 // seconds of requests after which the run ends; 0: none
	TTL                             int64   // of the sessions; 0: no sessions and no ticks
	IdleStreams                     int
	Proxy, Physical                 bool

	// Sustained load, which replaces the rounds unless Seconds is 0.
	Seconds, Pause, Cancel float64
	Reader                 float64 // Mbit/s
	Workers                []int   // for each of Kinds
	Idle, Unread, Slow     int
	Dump                   int // bytes
	Patient, Narrow        bool
}

var result = struct {
	lock         sync.Mutex
	Seconds      map[string]float64        `json:"seconds"`  // by step
	Failures     map[string]map[string]int `json:"failures"` // by operation and error
	Waits        map[string]float64        `json:"waits"`    // the longest: by operation, and "silence"
	Calls        map[string]int            `json:"calls"`    // that succeeded under sustained load, by operation
	LostSessions int                       `json:"lost_sessions"`
}{Seconds: map[string]float64{}, Failures: map[string]map[string]int{}, Waits: map[string]float64{}, Calls: map[string]int{}}

var (
	forever = context.Background()
	prefix  = fmt.Sprintf("/%d/", os.Getpid()) // keeps a run clear of its predecessors' keys
	value   string
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error {
	return err
}

func noise(size int) string {
	bytes := make([]byte, size)
	rand.Read(bytes)
	return string(bytes)
}

func record(operation string, err error) {
	result.lock.Lock()
	defer result.lock.Unlock()
	if result.Failures[operation] == nil {
		result.Failures[operation] = map[string]int{}
	}
	result.Failures[operation][err.Error()]++
}

// A withoutDeadline expires without announcing its timeout to the server.
type withoutDeadline struct{ context.Context }

func (withoutDeadline) Deadline() (time.Time, bool) {
	return time.Time{}, false
}

// attempt records a failure, unless the parent context was cancelled.
func attempt(parent context.Context, operation string, seconds float64, do func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(parent, duration(seconds))
	defer cancel()
	if settings.Patient {
		ctx = withoutDeadline{ctx}
	}
	err := do(ctx)
	if err != nil && parent.Err() == nil {
		record(operation, err)
	}
	return err == nil
}

// step times concurrent workers, and returns whether all succeeded.
func step(name string, workers int, work func(worker int) bool) bool {
	var group sync.WaitGroup
	var failed atomic.Bool
	began := time.Now()
	for worker := range workers {
		group.Go(func() {
			if !work(worker) {
				failed.Store(true)
			}
		})
	}
	group.Wait()
	result.lock.Lock()
	defer result.lock.Unlock()
	result.Seconds[name] = time.Since(began).Seconds()
	return !failed.Load()
}

// An observedStream records its end, which the client would hide by opening another.
type observedStream struct {
	grpc.ClientStream
	ctx    context.Context
	method string
}

func (s observedStream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err != nil && s.ctx.Err() == nil {
		record(path.Base(s.method)+" stream", err)
	}
	return err
}

func observe(ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, kind, conn, method, options...)
	if err != nil || !kind.ClientStreams {
		return stream, err
	}
	return observedStream{stream, ctx, method}, nil
}

// connect logs in unless the user is empty. A user's password is its name.
func connect(endpoint, user string, isLoaded bool) (*clientv3.Client, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(settings.Source)}}
	retries := backoff.DefaultConfig
	retries.MaxDelay = 3 * time.Second // notices soon that a server accepts connections again
	config := clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: duration(settings.ConnectDeadline), Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithChainStreamInterceptor(observe),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: 20 * time.Second}),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dialer.DialContext(ctx, "tcp", address)
				if err == nil && isLoaded {
					conn = slowed(conn)
				}
				return conn, err
			})}}
	if settings.Narrow && isLoaded {
		config.DialOptions = append(config.DialOptions, grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(16*streamWindow))
	}
	if settings.Users {
		config.Username, config.Password = user, user
	}
	if settings.TLS != nil {
		var err error
		config.TLS, err = settings.TLS.ClientConfig()
		check(err)
	}
	return clientv3.New(config)
}

// startProxy returns the URL of a proxy, which opens another connection only at the server's stream limit.
func startProxy(endpoint string) string {
	target, err := url.Parse(endpoint)
	check(err)
	listener, err := net.Listen("tcp", settings.Source+":0")
	check(err)
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(settings.Source)}}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{Protocols: &h2c, DialContext: dialer.DialContext}
	proxy.FlushInterval, proxy.ErrorLog = -1, log.New(io.Discard, "", 0)
	server := http.Server{Handler: proxy, Protocols: &h2c, HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 1 << 20}}
	go server.Serve(listener)
	return "http://" + listener.Addr().String()
}

func enableAuth(ctx context.Context, c *clientv3.Client) {
	for _, name := range []string{"root", "app"} {
		check(errorOf(c.UserAdd(ctx, name, name)))
		check(errorOf(c.RoleAdd(ctx, name)))
		check(errorOf(c.UserGrantRole(ctx, name, name)))
	}
	check(errorOf(c.RoleGrantPermission(ctx, "app", "/", "0", clientv3.PermissionType(clientv3.PermReadWrite))))
	check(errorOf(c.AuthEnable(ctx)))
}

func prepare() {
	ctx, cancel := context.WithTimeout(forever, 3*time.Minute)
	defer cancel()
	c, err := connect(settings.Leader, "", false)
	check(err)
	filler := noise(fillSize)
	filled := settings.Fill == 0 || step("fill", fillWriters, func(worker int) bool {
		for n := worker; n < settings.Fill/fillSize; n += fillWriters {
			if !attempt(forever, "fill", settings.RequestTimeout, func(ctx context.Context) error {
				return errorOf(c.Put(ctx, key("fill", n), filler))
			}) {
				return false
			}
		}
		return true
	})
	if !filled {
		return
	}
	for n := range settings.Keys {
		check(errorOf(c.Put(ctx, stored(n), value)))
	}
	for n := range settings.Dump / bulkSize {
		check(errorOf(c.Put(ctx, fmt.Sprint(dumpPrefix, n), bulk)))
	}
	if settings.Users {
		enableAuth(ctx, c)
	}
}

// Every connection also carries a watch, which no load may end. The loaded clients come first, then
// the idle ones, and the administrator is last.
func connectAll() ([]*clientv3.Client, bool) {
	clients := make([]*clientv3.Client, settings.Connections+settings.Idle+1)
	return clients, step("connect", len(clients), func(n int) bool {
		return attempt(forever, "connect", settings.ConnectDeadline, func(ctx context.Context) (err error) {
			endpoint, user := settings.Endpoint, "app"
			if n == len(clients)-1 {
				endpoint, user = settings.Leader, "root"
			}
			if clients[n], err = connect(endpoint, user, n < settings.Connections); err != nil {
				return err
			}
			if n == 0 {
				if err = initShared(ctx, clients[n]); err != nil {
					return err
				}
			}
			return lastingWatch(ctx, clients[n], n)
		})
	})
}

func administer(ctx context.Context, name string, c *clientv3.Client) {
	for n := 0; attempt(ctx, name, settings.RequestTimeout, func(ctx context.Context) error { return background[name](ctx, c, n) }); {
		n++
	}
}

// A worker stops at its first failure, so that timeouts do not add up.
func burst(clients []*clientv3.Client, halfway func()) {
	var completed atomic.Int64
	began := time.Now()
	if settings.Cutoff > 0 {
		time.AfterFunc(duration(settings.Cutoff), func() {
			result.lock.Lock()
			if _, isDone := result.Seconds["requests"]; !isDone {
				result.Seconds["requests"] = time.Since(began).Seconds()
			}
			exit()
		})
	}
	step("requests", settings.Concurrency, func(worker int) bool {
		for round := 0; round < settings.Rounds && time.Since(began) < runLimit; round++ {
			n, kind := round*settings.Concurrency+worker, settings.Kinds[(round+worker)%len(settings.Kinds)]
			c := clients[n/len(settings.Kinds)%settings.Connections]
			if !call(forever, kind, c, n) {
				return false
			}
			if completed.Add(1) == int64(settings.Concurrency*settings.Rounds/2) {
				halfway()
			}
		}
		return true
	})
}

// openStreams starts the sessions and the unread streams. It returns the observers of the sessions.
func openStreams(clients []*clientv3.Client) ([]func(context.Context), bool) {
	if settings.TTL == 0 {
		return nil, true
	}
	observers := make([]func(context.Context), settings.Connections)
	return observers, step("streams", settings.Connections+settings.Unread, func(n int) bool {
		return attempt(forever, "streams", settings.RequestTimeout, func(ctx context.Context) (err error) {
			if n >= settings.Connections {
				return openUnread(ctx, clients[0], n-settings.Connections)
			}
			observers[n], err = openSession(ctx, clients[n])
			return err
		})
	})
}

func openIdleStreams(c *clientv3.Client) bool {
	return settings.IdleStreams == 0 || step("idle", idleOpeners, func(worker int) bool {
		for n := worker; n < settings.IdleStreams; n += idleOpeners {
			if !attempt(forever, "idle", settings.RequestTimeout, func(ctx context.Context) error { return openIdle(ctx, c, n) }) {
				return false
			}
		}
		return true
	})
}

func run(halfway func()) {
	if settings.Proxy {
		settings.Endpoint = startProxy(settings.Endpoint)
	}
	clients, connected := connectAll()
	if !connected || !openIdleStreams(clients[0]) {
		return
	}
	firstClient = clients[0]
	observers, opened := openStreams(clients)
	if !opened {
		return
	}
	admin := clients[len(clients)-1]
	load, stop := context.WithCancel(forever)
	go runClock()
	if settings.TTL > 0 {
		go tick(load, admin)
	}
	var group sync.WaitGroup
	for _, name := range settings.Background {
		group.Go(func() { administer(load, name, admin) })
	}
	if settings.Slow > 0 {
		group.Go(func() { readSlowly(load, admin) })
	}
	for _, observer := range observers {
		group.Go(func() { observer(load) })
	}
	if settings.Seconds > 0 {
		sustain(clients)
	} else {
		burst(clients, halfway)
	}
	stop()
	group.Wait()
	step("events", 1, func(int) bool {
		return attempt(forever, "events", settings.RequestTimeout, func(ctx context.Context) error { return notifyWatches(ctx, admin) })
	})
}

// exit prints the result, whose lock the caller holds.
func exit() {
	check(json.NewEncoder(os.Stdout).Encode(&result))
	os.Exit(0)
}

func main() {
	check(json.Unmarshal([]byte(os.Args[2]), &settings))
	value = noise(settings.Size)
	switch os.Args[1] {
	case "prepare":
		prepare()
	case "run":
		run(func() {})
	case "vanish":
		announce := sync.OnceFunc(func() { fmt.Println("ready to vanish") })
		run(announce)
		announce()
		os.Stdin.Read(make([]byte, 1))
	}
	result.lock.Lock()
	exit()
}
