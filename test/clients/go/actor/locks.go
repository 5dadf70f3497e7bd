// The lease, and the parts that have a holder and a waiter.
//
// test/clients/go/actor/locks.go
package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	. "rusd/test/clients/protocol"
)

func keepLease(part string) error {
	lease := Retry(part, func(ctx context.Context) (clientv3.LeaseID, error) {
		granted, err := client.Grant(ctx, int64(ttl))
		if err != nil {
			return 0, err
		}
		_, err = client.Put(ctx, Prefix+part, "alive", clientv3.WithLease(granted.ID))
		return granted.ID, err
	})
	renewals, err := client.KeepAlive(context.Background(), lease)
	if err != nil {
		return err
	}
	for range renewals {
	}
	return errClosed
}

func newSession(part string) *concurrency.Session {
	return Retry(part, func(ctx context.Context) (*concurrency.Session, error) {
		return concurrency.NewSession(client, concurrency.WithTTL(ttl), concurrency.WithContext(ctx))
	})
}

// A locker waits for the lock, and returns the function that releases it.
type locker func(session *concurrency.Session, name string) (func(context.Context) error, error)

func mutex(session *concurrency.Session, name string) (func(context.Context) error, error) {
	lock := concurrency.NewMutex(session, name)
	return lock.Unlock, lock.Lock(session.Ctx())
}

func election(session *concurrency.Session, name string) (func(context.Context) error, error) {
	campaign := concurrency.NewElection(session, name)
	err := campaign.Campaign(session.Ctx(), "candidate")
	return func(ctx context.Context) error {
		// An Election forgets its key when Resign fails, and then reports success.
		return concurrency.ResumeElection(session, name, campaign.Key(), campaign.Rev()).Resign(ctx)
	}, err
}

func rwMutex(session *concurrency.Session, name string) (func(context.Context) error, error) {
	lock := recipe.NewRWMutex(session, name)
	err := lock.Lock()
	if err != nil {
		// The next attempt would queue behind the key of this one.
		session.Close()
	}
	return func(context.Context) error { return lock.Unlock() }, err
}

func acquire(part string, lock locker) (*concurrency.Session, func(context.Context) error) {
	session := newSession(part)
	for {
		unlock, err := lock(session, Prefix+part)
		if err == nil {
			return session, unlock
		}
		Say("error", part, err)
		time.Sleep(Pause)
		if session.Ctx().Err() != nil {
			session = newSession(part)
		}
	}
}

func contend(lock locker) func(string) {
	return func(part string) {
		session, unlock := acquire(part, lock)
		Say("held", part)
		go func() {
			acquire(part, lock)
			Say("passed", part)
		}()
		select {
		case <-session.Done():
			Say("lost", part, "the session is done")
		case <-released:
			Retry(part, func(ctx context.Context) (any, error) { return nil, unlock(ctx) })
		}
	}
}

func barrier(part string) {
	gate := recipe.NewBarrier(client, Prefix+part)
	Retry(part, func(context.Context) (any, error) { return nil, gate.Hold() })
	Say("held", part)
	go func() {
		for err := gate.Wait(); err != nil; err = gate.Wait() {
			Say("error", part, err)
			time.Sleep(Pause)
		}
		Say("passed", part)
	}()
	<-released
	Retry(part, func(context.Context) (any, error) { return nil, gate.Release() })
}
