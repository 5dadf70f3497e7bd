// etcd's Go client as an actor of the matrix (matrix/README).
//
//	actor [-proxy] PART...
//
// test/clients/go/actor/main.go
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	. "rusd/test/clients/protocol"
)

var (
	client   *clientv3.Client
	ttl      = Must(strconv.Atoi(Setting("TTL")))
	released = make(chan struct{})
)

var parts = map[string]func(part string){
	"watch":    repeat(watch),
	"naming":   repeat(discover),
	"lease":    repeat(keepLease),
	"mutex":    contend(mutex),
	"election": contend(election),
	"rwmutex":  contend(rwMutex),
	"barrier":  barrier,
	"leasing":  readCache,
}

// repeat runs a part again whenever the library has ended it.
func repeat(run func(part string) error) func(string) {
	return func(part string) {
		for {
			Say("error", part, run(part))
			time.Sleep(Pause)
		}
	}
}

// behindProxy starts a grpc-proxy, and returns the configuration of its client.
func behindProxy(config clientv3.Config) clientv3.Config {
	address := "127.0.0.1:" + Setting("PORT")
	proxy := exec.Command(Setting("ETCD"), "grpc-proxy", "start", "--listen-addr", address, "--endpoints", Setting("ENDPOINTS"))
	proxy.Stderr = os.Stderr
	go func() { log.Fatalln("grpc-proxy has ended:", proxy.Run()) }()
	config.Endpoints = []string{address}
	return config
}

func main() {
	proxied := flag.Bool("proxy", false, "connect through etcd's grpc-proxy")
	flag.Parse()
	config := Config()
	if *proxied {
		config = behindProxy(config)
	}
	client = Retry("login", func(context.Context) (*clientv3.Client, error) { return clientv3.New(config) })
	for _, part := range flag.Args() {
		go parts[part](part)
	}
	writer := client.KV
	if slices.Contains(flag.Args(), "leasing") {
		writer = newCache()
	}
	for words := range Commands {
		switch words[0] {
		case "put":
			written.Store(words[1], nil)
			go Put(words[1], func(ctx context.Context) (any, error) {
				return writer.Put(ctx, Prefix+words[1], words[2], clientv3.WithPrevKV())
			})
		case "release":
			close(released)
		}
	}
}
