package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"google.golang.org/grpc/metadata"
)

// These match src/load/workloads.ts, which describes each workload.
const (
	rangeKeys       = 100
	writeShare      = 0.1
	leaseTTLSeconds = 600
	watchedKey      = "bench/watched"
	historyWriters  = 256
)

// One stream creates its watches one after another, so they are spread over several.
const watchStreams = 16

var errResult = errors.New("wrong result")

type operation func(key, value string) error

func reads(workload string) bool {
	switch workload {
	case "get", "get-serializable", "range", "range-random", "mixed", "cas", "cas-hot", "lock-hot", "get-old", "get-old-hot", "range-old":
		return true
	}
	return false
}

// prepare sets up a workload. Its watches and streams end with ctx.
func prepare(ctx context.Context, client *clientv3.Client, o options) (operation, error) {
	put := func(key, value string) error {
		_, err := client.Put(ctx, key, value)
		return err
	}
	read := func(key string, expected int, opts ...clientv3.OpOption) error {
		found, err := client.Get(ctx, key, opts...)
		if err == nil && len(found.Kvs) != expected {
			return errResult
		}
		return err
	}
	// Revision 0 is the current one.
	readRange := func(revision int64) error {
		prefix := keyName(o.Keys/1000 + rand.Intn(o.Keys/100-o.Keys/1000))
		return read(prefix, rangeKeys, clientv3.WithPrefix(), clientv3.WithLimit(rangeKeys), clientv3.WithRev(revision))
	}
	switch o.Workload {
	case "", "put":
		return put, nil
	case "get":
		return func(key, _ string) error { return read(key, 1) }, nil
	case "get-serializable":
		return func(key, _ string) error { return read(key, 1, clientv3.WithSerializable()) }, nil
	case "range":
		return func(_, _ string) error { return readRange(0) }, nil
	case "range-random":
		return func(_, _ string) error {
			n := o.Keys/10 + rand.Intn(o.Keys-o.Keys/10-rangeKeys)
			return read(keyName(n), rangeKeys, clientv3.WithRange(keyName(n+rangeKeys)), clientv3.WithLimit(rangeKeys))
		}, nil
	case "get-old":
		revision, err := writeHistory(ctx, client, o, o.Keys)
		return func(key, _ string) error { return read(key, 1, clientv3.WithRev(revision)) }, err
	case "get-old-hot":
		revision, err := writeHistory(ctx, client, o, 1)
		return func(_, _ string) error { return read(keyName(0), 1, clientv3.WithRev(revision)) }, err
	case "range-old":
		revision, err := writeHistory(ctx, client, o, o.Keys)
		return func(_, _ string) error { return readRange(revision) }, err
	case "mixed":
		return func(key, value string) error {
			if rand.Float64() < writeShare {
				return put(key, value)
			}
			return read(key, 1)
		}, nil
	case "cas":
		return func(key, value string) error { return swap(ctx, client, key, value) }, nil
	case "cas-hot":
		return func(_, value string) error { return swap(ctx, client, keyName(0), value) }, nil
	case "lock-hot":
		return contendedLock(ctx, client, o.Clients)
	case "keep-alive":
		return keepAlive(ctx, client, o.Clients)
	case "watch":
		return fanOut(ctx, client, o.Watchers)
	}
	return nil, fmt.Errorf("unknown workload %q", o.Workload)
}

// writeHistory overwrites random ones of the first keys, and returns the revision before that.
func writeHistory(ctx context.Context, client *clientv3.Client, o options, keys int) (int64, error) {
	before, err := client.Get(ctx, keyName(0))
	if err != nil {
		return 0, err
	}
	values := randomValues(o.ValueBytes)
	return before.Header.Revision, withWorkers(historyWriters, o.Later.Overwrites, func(n int) error {
		_, err := client.Put(ctx, keyName(rand.Intn(keys)), values[n%len(values)])
		return err
	})
}

func swap(ctx context.Context, client *clientv3.Client, key, value string) error {
	found, err := client.Get(ctx, key)
	if err != nil {
		return err
	}
	for current := found.Kvs; len(current) == 1; {
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", current[0].ModRevision)
		result, err := client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		if err != nil || result.Succeeded {
			return err
		}
		current = result.Responses[0].GetResponseRange().Kvs
	}
	return errResult
}

// contendedLock gives each client a session, because etcd's mutexes of one session do not exclude each other.
func contendedLock(ctx context.Context, client *clientv3.Client, clients int) (operation, error) {
	idle := make(chan *concurrency.Mutex, clients)
	err := inParallel(clients, func(int) error {
		session, err := concurrency.NewSession(client, concurrency.WithContext(ctx))
		if err == nil {
			idle <- concurrency.NewMutex(session, "locks/hot")
		}
		return err
	})
	return func(_, _ string) error {
		mutex := <-idle
		defer func() { idle <- mutex }()
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}, err
}

// keepAlive keeps one stream per lease open. The client's KeepAliveOnce would open a stream for every renewal.
func keepAlive(ctx context.Context, client *clientv3.Client, leases int) (operation, error) {
	idle := make(chan func() error, leases)
	err := inParallel(leases, func(int) error {
		lease, err := client.Grant(ctx, leaseTTLSeconds)
		if err != nil {
			return err
		}
		stream, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
		idle <- func() error {
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}); err != nil {
				return err
			}
			renewed, err := stream.Recv()
			if err == nil && renewed.TTL <= 0 {
				return errResult
			}
			return err
		}
		return err
	})
	return func(_, _ string) error {
		renew := <-idle
		defer func() { idle <- renew }()
		return renew()
	}, err
}

type delivery struct {
	value   string
	missing atomic.Int64
	done    chan struct{}
}

func fanOut(ctx context.Context, client *clientv3.Client, watchers int) (operation, error) {
	var current atomic.Pointer[delivery]
	current.Store(&delivery{})
	err := inParallel(watchers, func(n int) error {
		// The client opens one stream for each distinct set of metadata.
		stream := metadata.AppendToOutgoingContext(ctx, "stream", strconv.Itoa(n%watchStreams))
		responses := client.Watch(stream, watchedKey, clientv3.WithCreatedNotify())
		if first := <-responses; !first.Created || first.Err() != nil {
			return fmt.Errorf("watch %d was not created: %v", n, first.Err())
		}
		go func() {
			for response := range responses {
				for _, event := range response.Events {
					if d := current.Load(); string(event.Kv.Value) == d.value && d.missing.Add(-1) == 0 {
						close(d.done)
					}
				}
			}
		}()
		return nil
	})
	sequence := 0
	return func(_, value string) error {
		sequence++
		d := &delivery{value: (strconv.Itoa(sequence) + " " + value)[:len(value)], done: make(chan struct{})}
		d.missing.Store(int64(watchers))
		current.Store(d)
		if _, err := client.Put(ctx, watchedKey, d.value); err != nil {
			return err
		}
		late := time.NewTimer(timeout)
		defer late.Stop()
		select {
		case <-d.done:
			return nil
		case <-late.C:
			return errors.New("event not delivered")
		}
	}, err
}
