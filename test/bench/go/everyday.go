// Command everyday loads a cluster as Kubernetes API servers do. Each member has one client, which
// watches all objects with prev_kv, and 60 more that each watch a prefix without changes. Any failed
// request, stale read or missing event is fatal.
//
//	everyday CA CERTIFICATE KEY ENDPOINT...
//
// Standard input is a stream of JSON values: the objects by resource, then any number of runs. Each
// value gets one line of JSON in response.
//
// test/bench/go/everyday.go
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	loaders = 40              // concurrent requests that create the objects
	quiet   = 60              // further connections per member: an API server has one for each resource
	timeout = 2 * time.Minute // beyond the length of a run
)

type object struct {
	Key, Value []byte
	revision   int64
}

// A run with neither Rate nor Clients is idle.
type run struct {
	Resource string
	Writes   bool
	Rate     float64 // Poisson arrivals per second
	Clients  int     // in a closed loop
	Seconds  float64
	Seed     int64
}

type result struct {
	Requests int     `json:"requests"`
	P99      float64 `json:"p99_ms"`
}

type cluster struct {
	clients []*clientv3.Client
	// An object leaves its queue during a request, so updates never conflict.
	queues         map[string]chan *object
	writes, events atomic.Int64
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

func (c *cluster) connect(files transport.TLSInfo, endpoints []string) {
	for _, endpoint := range endpoints {
		config := clientv3.Config{Endpoints: []string{"https://" + endpoint}, TLS: must(files.ClientConfig()), Logger: zap.NewNop()}
		client := must(clientv3.New(config))
		c.clients = append(c.clients, client)
		go c.watch(client)
		for i := range quiet {
			watchQuiet(must(clientv3.New(config)), fmt.Sprintf("/quiet/%d/", i))
		}
	}
}

// watchQuiet lists a prefix, and returns once its watch exists.
func watchQuiet(client *clientv3.Client, prefix string) {
	must(client.Get(context.Background(), prefix, clientv3.WithPrefix()))
	responses := client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	if response := <-responses; !response.Created {
		log.Fatalf("cannot watch %s: %v", prefix, response.Err())
	}
	go func() {
		response := <-responses
		log.Fatalf("the watch of %s has an event or has ended: %v", prefix, response.Err())
	}()
}

func (c *cluster) watch(client *clientv3.Client) {
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(1)}
	for response := range client.Watch(context.Background(), "/registry/", options...) {
		check(response.Err())
		for _, event := range response.Events {
			if event.Kv.Version > 1 && event.PrevKv == nil {
				log.Fatalf("an event of %s lacks prev_kv", event.Kv.Key)
			}
		}
		c.events.Add(int64(len(response.Events)))
	}
	log.Fatal("a watch has ended")
}

func (c *cluster) awaitEvents() {
	for tick := time.Tick(time.Millisecond); c.events.Load() != c.writes.Load()*int64(len(c.clients)); {
		<-tick
	}
}

func (c *cluster) update(client *clientv3.Client, o *object) {
	key := string(o.Key)
	response := must(client.Txn(context.Background()).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", o.revision)).
		Then(clientv3.OpPut(key, string(o.Value))).
		Else(clientv3.OpGet(key)).Commit())
	if !response.Succeeded {
		log.Fatalf("conflict on %s", key)
	}
	o.revision = response.Header.Revision
	c.writes.Add(1)
}

func get(client *clientv3.Client, o *object) {
	found := must(client.Get(context.Background(), string(o.Key))).Kvs
	if len(found) != 1 || found[0].ModRevision != o.revision {
		log.Fatalf("stale read of %s", o.Key)
	}
}

func (c *cluster) create(resource string, objects []*object) {
	queue := make(chan *object, len(objects))
	c.queues[resource] = queue
	var group sync.WaitGroup
	for part := range slices.Chunk(objects, len(objects)/loaders+1) {
		group.Go(func() {
			for _, o := range part {
				c.update(c.clients[0], o)
				queue <- o
			}
		})
	}
	group.Wait()
}

// request returns its latency.
func (c *cluster) request(r run) time.Duration {
	began, client := time.Now(), c.clients[rand.Intn(len(c.clients))]
	o := <-c.queues[r.Resource]
	if r.Writes {
		c.update(client, o)
	} else {
		get(client, o)
	}
	c.queues[r.Resource] <- o
	return time.Since(began)
}

// compactAfter compacts, as an API server does, up to a revision that it has noted earlier.
func (c *cluster) compactAfter(delay time.Duration) {
	revision := must(c.clients[0].Get(context.Background(), "compact_rev_key")).Header.Revision
	time.Sleep(delay)
	must(c.clients[0].Compact(context.Background(), revision, clientv3.WithCompactPhysical()))
}

func (c *cluster) measure(r run) result {
	var group sync.WaitGroup
	var lock sync.Mutex
	var latencies []time.Duration
	request := func() {
		latency := c.request(r)
		lock.Lock()
		defer lock.Unlock()
		latencies = append(latencies, latency)
	}
	end := time.Now().Add(seconds(r.Seconds))
	if r.Writes {
		group.Go(func() { c.compactAfter(seconds(r.Seconds / 2)) })
	}
	for range r.Clients {
		group.Go(func() {
			for time.Now().Before(end) {
				request()
			}
		})
	}
	arrivals := rand.New(rand.NewSource(r.Seed))
	for next := time.Now(); r.Rate > 0 && next.Before(end); next = next.Add(seconds(arrivals.ExpFloat64() / r.Rate)) {
		time.Sleep(time.Until(next))
		group.Go(request)
	}
	time.Sleep(time.Until(end))
	group.Wait()
	c.awaitEvents()
	if len(latencies) == 0 {
		return result{}
	}
	slices.Sort(latencies)
	return result{len(latencies), latencies[len(latencies)*99/100].Seconds() * 1000}
}

func main() {
	if len(os.Args) < 5 {
		log.Fatal("usage: everyday CA CERTIFICATE KEY ENDPOINT...")
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var resources map[string][]*object
	check(input.Decode(&resources))
	c := &cluster{queues: map[string]chan *object{}}
	watchdog := time.AfterFunc(timeout, func() {
		log.Fatalf("timed out with %d writes and %d events", c.writes.Load(), c.events.Load())
	})
	c.connect(transport.TLSInfo{TrustedCAFile: os.Args[1], CertFile: os.Args[2], KeyFile: os.Args[3]}, os.Args[4:])
	for resource, objects := range resources {
		c.create(resource, objects)
	}
	c.awaitEvents()
	watchdog.Stop()
	check(output.Encode(result{Requests: int(c.writes.Load())}))
	for input.More() {
		var r run
		check(input.Decode(&r))
		watchdog.Reset(seconds(r.Seconds) + timeout)
		check(output.Encode(c.measure(r)))
		watchdog.Stop()
	}
}
