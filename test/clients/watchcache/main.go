// Kubernetes' storage layers as an actor of the matrix (matrix/README): the etcd3 store, the watch
// cache above it, and an informer that reads from the cache.
//
// test/clients/watchcache/main.go
package main

import (
	"context"
	"path"
	"sync"
	"time"

	"go.etcd.io/etcd/client/v3/kubernetes"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/etcd3"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	. "rusd/test/clients/protocol"
)

const (
	part     = "informer"
	resource = "/data/"
)

var (
	codec     = newCodec()
	pods      = schema.GroupResource{Resource: "pods"}
	versioner = storage.APIObjectVersioner{}
)

func newPod() runtime.Object  { return &example.Pod{} }
func newList() runtime.Object { return &example.PodList{} }

func newCodec() runtime.Codec {
	scheme := runtime.NewScheme()
	Must(scheme, example.AddToScheme(scheme))
	Must(scheme, examplev1.AddToScheme(scheme))
	return serializer.NewCodecFactory(scheme).LegacyCodec(examplev1.SchemeGroupVersion)
}

// newStore has the API server's settings, including a client for each resource.
func newStore(directory string) storage.Interface {
	config := Config()
	config.DialKeepAliveTime, config.DialKeepAliveTimeout = 30*time.Second, 10*time.Second
	client := Retry("login", func(context.Context) (*kubernetes.Client, error) { return kubernetes.New(config) })
	nameOf := func(key string) (name, namespace string, err error) { return path.Base(key), "", nil }
	return Must(etcd3.New(client, etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil), codec, newPod, newList, nameOf,
		Prefix, directory, pods, identity.NewEncryptCheckTransformer(), etcd3.NewDefaultLeaseManagerConfig(),
		etcd3.NewDefaultDecoder(codec, versioner), versioner))
}

func newCache(store storage.Interface) storage.Interface {
	watchCache := Must(cacher.NewCacherFromConfig(cacher.Config{
		Storage:             store,
		Versioner:           versioner,
		GroupResource:       pods,
		EventsHistoryWindow: cacher.DefaultEventFreshDuration,
		ResourcePrefix:      resource,
		KeyFunc:             func(pod runtime.Object) (string, error) { return resource + pod.(*example.Pod).Name, nil },
		GetAttrsFunc:        storage.DefaultClusterScopedAttr,
		NewFunc:             newPod,
		NewListFunc:         newList,
		Codec:               codec,
	}))
	return cacher.NewCacheDelegator(watchCache, store)
}

// api stands in for the HTTP API between the informer and the storage, and reports its errors.
type api struct{ storage.Interface }

func translate(options meta.ListOptions) storage.ListOptions {
	predicate := storage.Everything
	predicate.AllowWatchBookmarks = options.AllowWatchBookmarks
	return storage.ListOptions{
		ResourceVersion:      options.ResourceVersion,
		ResourceVersionMatch: options.ResourceVersionMatch,
		SendInitialEvents:    options.SendInitialEvents,
		Predicate:            predicate,
		Recursive:            true,
	}
}

func (a api) list(options meta.ListOptions) (runtime.Object, error) {
	list, err := Call(func(ctx context.Context) (runtime.Object, error) {
		list := newList()
		return list, a.GetList(ctx, resource, translate(options), list)
	})
	if err != nil {
		Say("retry", part, err)
	}
	return list, err
}

func (a api) watch(options meta.ListOptions) (watch.Interface, error) {
	events, err := a.Watch(context.Background(), resource, translate(options))
	if err != nil {
		Say("error", part, err)
		return nil, err
	}
	return watch.Filter(events, func(event watch.Event) (watch.Event, bool) {
		if wrapped, ok := event.Object.(runtime.CacheableObject); ok {
			event.Object = wrapped.GetObject()
		}
		if event.Type == watch.Error {
			Say("error", part, errors.FromObject(event.Object))
		}
		return event, true
	}), nil
}

func inform(server api) {
	informer := cache.NewSharedInformer(&cache.ListWatch{ListFunc: server.list, WatchFunc: server.watch}, newPod(), 0)
	var showing sync.Mutex
	show := func(any) {
		showing.Lock()
		defer showing.Unlock()
		view := map[string]string{}
		for _, object := range informer.GetStore().List() {
			pod := object.(*example.Pod)
			view[pod.Name] = pod.Spec.NodeName
		}
		Show(part, view)
	}
	Must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: show, DeleteFunc: show, UpdateFunc: func(_, pod any) { show(pod) }}))
	go informer.Run(nil)
	cache.WaitForCacheSync(nil, informer.HasSynced)
	show(nil)
}

// put changes the object in every attempt, so that the store cannot skip a repeated write.
func put(store storage.Interface, key, value string) {
	update := func(object runtime.Object, _ storage.ResponseMeta) (runtime.Object, *uint64, error) {
		pod := object.(*example.Pod)
		pod.Name, pod.Spec.NodeName = path.Base(key), pod.Spec.NodeName+value
		return pod, nil, nil
	}
	Put(key, func(ctx context.Context) (any, error) {
		return nil, store.GuaranteedUpdate(ctx, "/"+key, newPod(), true, nil, update, nil)
	})
}

func main() {
	go inform(api{newCache(newStore(resource))})
	store := newStore("/put/")
	for words := range Commands {
		if words[0] == "put" {
			go put(store, words[1], words[2])
		}
	}
}
