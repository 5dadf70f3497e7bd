// The parts that follow keys: a plain watch, the endpoint manager and the leasing cache.
//
// test/clients/go/actor/views.go
package main

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/naming/endpoints"

	. "rusd/test/clients/protocol"
)

var (
	data      = Prefix + "data/"
	errClosed = errors.New("the channel is closed")
	written   sync.Map // the keys of all put commands
)

func watch(part string) error {
	list := Retry(part, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return client.Get(ctx, data, clientv3.WithPrefix())
	})
	view := map[string]string{}
	for _, kv := range list.Kvs {
		view[string(kv.Key[len(data):])] = string(kv.Value)
	}
	Show(part, view)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for response := range client.Watch(ctx, data, clientv3.WithPrefix(), clientv3.WithRev(list.Header.Revision+1)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			if name := string(event.Kv.Key[len(data):]); event.Type == clientv3.EventTypeDelete {
				delete(view, name)
			} else {
				view[name] = string(event.Kv.Value)
			}
		}
		Show(part, view)
	}
	return errClosed
}

func discover(part string) error {
	updates := Retry(part, Must(endpoints.NewManager(client, Prefix+"data")).NewWatchChannel)
	view := map[string]string{}
	if len(updates) == 0 { // the manager sends no empty list
		Show(part, view)
	}
	for batch := range updates {
		for _, update := range batch {
			if name := update.Key[len(data):]; update.Op == endpoints.Delete {
				delete(view, name)
			} else {
				view[name] = update.Endpoint.Addr
			}
		}
		Show(part, view)
	}
	return errClosed
}

func newCache() clientv3.KV {
	cache, _, err := leasing.NewKV(client, Prefix+"owners", concurrency.WithTTL(ttl))
	return Must(cache, err)
}

// readCache reads the keys that another leasing cache writes. Polling hides nothing here: a key
// stays cached until the library's own watch invalidates it.
func readCache(part string) {
	cache := newCache()
	var shown map[string]string
	for range time.Tick(Pause) {
		view := map[string]string{}
		for key := range written.Range {
			name, isData := strings.CutPrefix(key.(string), "data/")
			if !isData {
				continue
			}
			got := Retry(part, func(ctx context.Context) (*clientv3.GetResponse, error) { return cache.Get(ctx, data+name) })
			for _, kv := range got.Kvs {
				view[name] = string(kv.Value)
			}
		}
		if shown == nil || !maps.Equal(view, shown) {
			Show(part, view)
			shown = view
		}
	}
}
