// etcd's Go client as an actor of the matrix (matrix/README).
//
//	actor [-proxy] PART...
//
// test/clients/go/actor/main.go
package main

import (
	"bufio"
	"context"
	"flag"
	"log"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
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
	proxy := exec.Command(Setting("ETCD"), "grpc-proxy", "start", "--listen-addr", address, "--endpoints", Setting("ENDPOINTS"),
		"--cacert", Setting("CA"), "--cert", Setting("CERT"), "--key", Setting("KEY"))
	proxy.Stderr = os.Stderr
	go func() { log.Fatalln("grpc-proxy has ended:", proxy.Run()) }()
	config.Endpoints, config.TLS = []string{address}, nil
	return config
}

func put(kv clientv3.KV, key, value string) {
	_, err := Call(func(ctx context.Context) (any, error) { return kv.Put(ctx, Prefix+key, value, clientv3.WithPrevKV()) })
	if err != nil {
		Say("failed", key, err)
	} else {
		Say("done", key)
	}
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
	for commands := bufio.NewReader(os.Stdin); ; {
		line, err := commands.ReadString('\n')
		if err != nil {
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "put":
			written.Store(words[1], nil)
			go put(writer, words[1], words[2])
		case "release":
			close(released)
		}
	}
}
