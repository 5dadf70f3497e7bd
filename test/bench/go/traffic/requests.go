// The operations that a program is made of. scenarios.py has their names and costs.
//
// test/bench/go/traffic/requests.go
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

const (
	storedPrefix = "/stored/"
	dumpPrefix   = "/dump/"
	churnKeys    = 24                     // of bulkSize
	slowRate     = 20000                  // bytes per second of each slow list
	leaseTTL     = 600                    // seconds: none expires during a run
	adminPause   = 200 * time.Millisecond // between compactions, and between backups
	leaderPause  = 1500 * time.Millisecond
	bulkPause    = 10 * time.Millisecond
	lookups      = 3 // in each stream
	bulkSize     = 256 << 10
)

// n is unique among the operations of a run.
type operation func(ctx context.Context, c *clientv3.Client, n int) error

var kinds = map[string]operation{
	"put": func(ctx context.Context, c *clientv3.Client, n int) error {
		return errorOf(c.Put(ctx, key("put", n), value))
	},
	"txn": func(ctx context.Context, c *clientv3.Client, n int) error {
		name := key("txn", n)
		return errorOf(c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(name), "=", 0)).
			Then(clientv3.OpPut(name, value)).Else(clientv3.OpGet(name)).Commit())
	},
	// An update that has lost a race, and gets the current value.
	"conflict": func(ctx context.Context, c *clientv3.Client, n int) error {
		return errorOf(c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(stored(n)), "=", 0)).
			Then(clientv3.OpPut(stored(n), "")).Else(clientv3.OpGet(stored(n))).Commit())
	},
	"delete": func(ctx context.Context, c *clientv3.Client, n int) error {
		if err := errorOf(c.Put(ctx, key("delete", n), value)); err != nil {
			return err
		}
		return errorOf(c.Delete(ctx, key("delete", n), clientv3.WithPrevKV()))
	},
	"get": func(ctx context.Context, c *clientv3.Client, n int) error {
		return errorOf(c.Get(ctx, stored(n)))
	},
	"serializable": func(ctx context.Context, c *clientv3.Client, n int) error {
		return errorOf(c.Get(ctx, stored(n), clientv3.WithSerializable()))
	},
	"list": func(ctx context.Context, c *clientv3.Client, _ int) error {
		return errorOf(c.Get(ctx, storedPrefix, clientv3.WithPrefix()))
	},
	"dump": func(ctx context.Context, c *clientv3.Client, _ int) error {
		return errorOf(c.Get(ctx, dumpPrefix, clientv3.WithPrefix()))
	},
	"sorted": func(ctx context.Context, c *clientv3.Client, _ int) error {
		return errorOf(c.Get(ctx, storedPrefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)))
	},
	"list-stream": func(ctx context.Context, c *clientv3.Client, _ int) error {
		stream, err := c.GetStream(ctx, storedPrefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		return errorOf(clientv3.GetStreamToGetResponse(stream))
	},
	"keepalive": func(ctx context.Context, c *clientv3.Client, _ int) error {
		return errorOf(c.KeepAliveOnce(ctx, sharedLease))
	},
	"login": func(ctx context.Context, c *clientv3.Client, _ int) error {
		return errorOf(c.Authenticate(ctx, "app", "app"))
	},
	"status": func(ctx context.Context, c *clientv3.Client, _ int) error {
		if err := errorOf(c.MemberList(ctx)); err != nil {
			return err
		}
		// c.Status would open another connection.
		return errorOf(clientv3.RetryMaintenanceClient(c, c.ActiveConnection()).Status(ctx, &pb.StatusRequest{}))
	},
	"lease": lease, "watch": watch, "resume": resume, "lock": lock,
	"stream-lookup": streamLookup, "watch-lookup": watchLookup,
}

// The administrator repeats these while the program runs.
var background = map[string]operation{"auth": changeAuth, "compact": compact, "backup": backup, "leader": moveLeader, "bulk": writeBulk,
	"churn": churn}

var (
	firstClient *clientv3.Client // has the unread, slow and idle streams
	sharedLease clientv3.LeaseID
	storedSince int64      // the revision of the first stored key
	watches     sync.Map   // the channels of all watches that stay open
	unread      sync.Mutex // opens the unread streams one by one

	errWatchEnded = errors.New("the watch has ended")
	bulk          = noise(bulkSize)
)

func key(kind string, n int) string {
	return fmt.Sprintf("%s%s/%06d", prefix, kind, n)
}

func stored(n int) string {
	return fmt.Sprintf("%s%06d", storedPrefix, n%settings.Keys)
}

func initShared(ctx context.Context, c *clientv3.Client) error {
	first, err := c.Get(ctx, stored(0))
	if err != nil {
		return err
	}
	granted, err := c.Grant(ctx, leaseTTL)
	if err == nil {
		sharedLease, storedSince = granted.ID, first.Kvs[0].ModRevision
	}
	return err
}

func lease(ctx context.Context, c *clientv3.Client, _ int) error {
	granted, err := c.Grant(ctx, leaseTTL)
	if err != nil {
		return err
	}
	if err := errorOf(c.TimeToLive(ctx, granted.ID)); err != nil {
		return err
	}
	return errorOf(c.Revoke(ctx, granted.ID))
}

// Two sessions compete for each lock.
func lock(ctx context.Context, c *clientv3.Client, n int) error {
	session, err := concurrency.NewSession(c, concurrency.WithContext(ctx), concurrency.WithTTL(leaseTTL))
	if err != nil {
		return err
	}
	if err := concurrency.NewMutex(session, key("lock", n/2/len(settings.Kinds))).Lock(ctx); err != nil {
		return err
	}
	return session.Close()
}

func receive(ctx context.Context, channel clientv3.WatchChan) (clientv3.WatchResponse, error) {
	select {
	case response, isOpen := <-channel:
		if !isOpen {
			return response, cmp.Or(ctx.Err(), errWatchEnded)
		}
		return response, response.Err()
	case <-ctx.Done():
		return clientv3.WatchResponse{}, ctx.Err()
	}
}

// The watch lasts as long as lifetime. ctx limits only its creation.
func openWatch(ctx, lifetime context.Context, c *clientv3.Client, name string, options ...clientv3.OpOption) (clientv3.WatchChan, error) {
	lasting, cancel := context.WithCancel(lifetime)
	defer context.AfterFunc(ctx, cancel)()
	channel := c.Watch(lasting, name, append(options, clientv3.WithCreatedNotify())...)
	return channel, errorOf(receive(ctx, channel))
}

// Each watch has its own range, and all contain the key of notifyWatches.
func lastingWatch(ctx context.Context, c *clientv3.Client, n int) error {
	channel, err := openWatch(ctx, forever, c, key("watch", n), clientv3.WithRange(prefix+"watch0"))
	if err == nil {
		watches.Store(channel, nil)
	}
	return err
}

// Sustained load cancels its watches, or the faster server would have to hold more of them.
func watch(ctx context.Context, c *clientv3.Client, n int) error {
	if settings.Seconds > 0 {
		return errorOf(openWatch(ctx, ctx, c, key("watch", n)))
	}
	return lastingWatch(ctx, c, n)
}

func notifyWatches(ctx context.Context, c *clientv3.Client) error {
	err := errorOf(c.Put(ctx, prefix+"watch/last", ""))
	for channel := range watches.Range {
		if err == nil {
			_, err = receive(ctx, channel.(clientv3.WatchChan))
		}
	}
	return err
}

func resume(ctx context.Context, c *clientv3.Client, _ int) error {
	channel := c.Watch(ctx, storedPrefix, clientv3.WithPrefix(), clientv3.WithRev(storedSince))
	for events := 0; events < settings.Keys; {
		response, err := receive(ctx, channel)
		if err != nil {
			return err
		}
		events += len(response.Events)
	}
	return nil
}

// etcd's client reads ahead of its caller. These two streams bypass it, so that they stay unread
// until Recv is called, as with other clients.
func openList(ctx context.Context, c *clientv3.Client) (pb.KV_RangeStreamClient, error) {
	stream, err := pb.NewKVClient(c.ActiveConnection()).RangeStream(ctx,
		&pb.RangeRequest{Key: []byte(storedPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(storedPrefix))})
	if err != nil {
		return nil, err
	}
	return stream, errorOf(stream.Header())
}

func openHistory(ctx context.Context, c *clientv3.Client) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchCreateRequest{Key: []byte(storedPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(storedPrefix)), StartRevision: storedSince}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return nil, err
	}
	return stream, errorOf(stream.Recv())
}

// withLookups reads the stored keys from a stream, which waits for each lookup. The number of lookups
// is fixed, because servers divide the keys into messages differently.
func withLookups(ctx context.Context, c *clientv3.Client, n int, receiveKeys func() (int, error)) error {
	keys := 0
	for part := 1; part <= lookups; part++ {
		if err := errorOf(c.Get(ctx, stored(n), clientv3.WithPrefix())); err != nil {
			return err
		}
		for keys < part*settings.Keys/lookups {
			count, err := receiveKeys()
			if err != nil {
				return err
			}
			keys += count
		}
	}
	return nil
}

func streamLookup(ctx context.Context, c *clientv3.Client, n int) error {
	stream, err := openList(ctx, c)
	if err != nil {
		return err
	}
	return withLookups(ctx, c, n, func() (int, error) {
		response, err := stream.Recv()
		return len(response.GetRangeResponse().GetKvs()), err
	})
}

func watchLookup(ctx context.Context, c *clientv3.Client, n int) error {
	stream, err := openHistory(ctx, c)
	if err != nil {
		return err
	}
	return withLookups(ctx, c, n, func() (int, error) {
		response, err := stream.Recv()
		if response.GetCanceled() {
			err = errWatchEnded
		}
		return len(response.GetEvents()), err
	})
}

// openUnread leaves a list or a watch unread for good. A write gives it a revision of its own.
func openUnread(ctx context.Context, c *clientv3.Client, n int) error {
	lasting, cancel := context.WithCancel(forever)
	defer context.AfterFunc(ctx, cancel)()
	unread.Lock()
	defer unread.Unlock()
	if err := errorOf(c.Put(ctx, key("unread", n), "")); err != nil {
		return err
	}
	if n%2 == 0 {
		return errorOf(openList(lasting, c))
	}
	return errorOf(openHistory(lasting, c))
}

// openIdle opens a watch that gets no events on a stream of its own, as the Java client does.
func openIdle(ctx context.Context, c *clientv3.Client, n int) error {
	lasting, cancel := context.WithCancel(forever)
	defer context.AfterFunc(ctx, cancel)()
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(lasting)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(key("idle", n))}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	response, err := stream.Recv()
	if response.GetCanceled() {
		err = errors.New(response.CancelReason)
	}
	return err
}

// readSlowly begins lists at different revisions, and reads them steadily until the load ends.
func readSlowly(load context.Context, admin *clientv3.Client) {
	for n := 0; n < settings.Slow && load.Err() == nil; n++ {
		go admin.Put(load, prefix+"slow", "")
		<-time.After(bulkPause)
		go func() {
			stream, err := openList(load, firstClient)
			for err == nil {
				var response *pb.RangeStreamResponse
				response, err = stream.Recv()
				<-time.After(duration(float64(len(response.GetRangeResponse().GetKvs())*settings.Size) / slowRate))
			}
			// A compaction may end a RangeStream.
			if err != io.EOF && load.Err() == nil && !slices.Contains(settings.Background, "compact") {
				record("slow", err)
			}
		}()
	}
}

// None of these changes concerns the program's user.
func changeAuth(ctx context.Context, c *clientv3.Client, n int) error {
	name := key("tenant", n/4)
	switch n % 4 {
	case 0:
		return errorOf(c.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
	case 1:
		return errorOf(c.RoleAdd(ctx, name))
	case 2:
		return errorOf(c.RoleGrantPermission(ctx, name, name, "", clientv3.PermissionType(clientv3.PermRead)))
	}
	return errorOf(c.UserGrantRole(ctx, name, name))
}

func compact(ctx context.Context, c *clientv3.Client, _ int) error {
	written, err := c.Put(ctx, prefix+"compacted", "")
	if err != nil {
		return err
	}
	<-time.After(adminPause)
	if settings.Physical {
		return errorOf(c.Compact(ctx, written.Header.Revision, clientv3.WithCompactPhysical()))
	}
	return errorOf(c.Compact(ctx, written.Header.Revision))
}

// churn replaces some values and compacts them. A download that hangs then keeps the new ones.
func churn(ctx context.Context, c *clientv3.Client, n int) error {
	for i := range churnKeys {
		if err := errorOf(c.Put(ctx, fmt.Sprint(dumpPrefix, i), bulk)); err != nil {
			return err
		}
	}
	written, err := c.Put(ctx, key("churn", n), "")
	if err == nil {
		_, err = c.Compact(ctx, written.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err != nil {
		return err
	}
	<-time.After(adminPause / 2)
	stream, err := firstClient.ActiveConnection().NewStream(forever, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
	if err != nil {
		return err
	}
	return stream.SendMsg(&pb.RangeRequest{Key: []byte(dumpPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(dumpPrefix))})
}

func moveLeader(ctx context.Context, c *clientv3.Client, n int) error {
	if n > 0 {
		select {
		case <-time.After(leaderPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	list, err := c.MemberList(ctx)
	if err != nil {
		return err
	}
	status, err := c.Status(ctx, settings.Leader)
	if err != nil {
		return err
	}
	members := slices.SortedFunc(slices.Values(list.Members), func(a, b *pb.Member) int { return cmp.Compare(a.Name, b.Name) })
	index := slices.IndexFunc(members, func(member *pb.Member) bool { return member.ID == status.Leader })
	if index < 0 {
		return nil // an election is in progress
	}
	leader, err := connect(members[index].ClientURLs[0], "root", false)
	if err != nil {
		return err
	}
	defer leader.Close()
	// The end of the load must not leave a transfer running, which could drop the next step's write.
	ctx, cancel := context.WithTimeout(forever, duration(settings.RequestTimeout))
	defer cancel()
	return errorOf(leader.MoveLeader(ctx, members[(index+1)%len(members)].ID))
}

// Replaces the pages that slow readers hold on to.
func writeBulk(ctx context.Context, c *clientv3.Client, n int) error {
	<-time.After(bulkPause)
	return errorOf(c.Put(ctx, key("bulk", n), bulk))
}

func backup(ctx context.Context, c *clientv3.Client, _ int) error {
	<-time.After(adminPause)
	snapshot, err := c.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Snapshot.Close()
	return errorOf(io.Copy(io.Discard, snapshot.Snapshot))
}
