package main

import (
	"context"
	"encoding/base64"
	"errors"
	"math/rand"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// These match src/load/put-load.ts and src/load/fill.ts.
const (
	valuesMax     = 1024
	valueBytesMax = 16 << 20
	tick          = time.Millisecond
	errorPause    = 5 * time.Millisecond
	putsPerTxn    = 100
	timeout       = 10 * time.Second
)

// etcd commits to its backend every 100 ms.
const backendCommitWait = 250 * time.Millisecond

var errDropped = errors.New("dropped: too many in flight")

// options are the LoadOptions of src/load/worker-messages.ts.
type options struct {
	Workload                            string
	Clients, Keys, ValueBytes, Watchers int
	PerSecond                           float64
	Later                               struct{ Overwrites int }
}

func keyName(n int) string { return "bench/" + strconv.Itoa(n) }

func randomValues(size int) []string {
	var values []string
	for len(values) < valuesMax && len(values)*size < valueBytesMax {
		bytes := make([]byte, size)
		rand.Read(bytes)
		values = append(values, base64.StdEncoding.EncodeToString(bytes)[:size])
	}
	return values
}

func fill(client *clientv3.Client, o options) error {
	values := randomValues(o.ValueBytes)
	return inParallel((o.Keys+putsPerTxn-1)/putsPerTxn, func(txn int) error {
		var puts []clientv3.Op
		for n := txn * putsPerTxn; n < o.Keys && len(puts) < putsPerTxn; n++ {
			puts = append(puts, clientv3.OpPut(keyName(n), values[n%len(values)]))
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
}

// inParallel runs the steps 0 to count-1, 16 at a time, and returns the first error.
func inParallel(count int, step func(int) error) error { return withWorkers(16, count, step) }

func withWorkers(workers, count int, step func(int) error) error {
	var next int64
	results := make(chan error, workers)
	for i := 0; i < cap(results); i++ {
		go func() {
			var err error
			for err == nil {
				n := int(atomic.AddInt64(&next, 1)) - 1
				if n >= count {
					break
				}
				err = step(n)
			}
			results <- err
		}()
	}
	for i := 0; i < cap(results); i++ {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

// resetReadBuffer keeps earlier writes from slowing the reads that follow. etcd 3.4 copies its whole buffer of recent
// writes for every read, unused capacity included. A burst of writes grows that buffer, and only a backend commit
// without any key releases it. Granting a lease causes such a commit.
func resetReadBuffer(ctx context.Context, client *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	time.Sleep(backendCommitWait)
	lease, err := client.Grant(ctx, leaseTTLSeconds)
	if err != nil {
		return err
	}
	_, err = client.Revoke(ctx, lease.ID)
	time.Sleep(backendCommitWait)
	return err
}

// startLoad runs closed loops, or one open loop, until stop is called.
func startLoad(client *clientv3.Client, o options, s *stats) (stop func(), err error) {
	// One context for all calls: a deadline per call would cost a timer and a header.
	ctx, cancel := context.WithCancel(context.Background())
	operate, err := prepare(ctx, client, o)
	if err == nil && reads(o.Workload) {
		err = resetReadBuffer(ctx, client)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	values := randomValues(o.ValueBytes)
	var stopping atomic.Bool
	var running sync.WaitGroup
	spawn := func(f func()) {
		running.Add(1)
		go func() { defer running.Done(); f() }()
	}
	one := func(due time.Time) {
		err := operate(keyName(rand.Intn(o.Keys)), values[rand.Intn(len(values))])
		s.record(due, err)
		if err != nil {
			time.Sleep(errorPause)
		}
	}
	closedLoop := func() {
		for !stopping.Load() {
			one(time.Now())
		}
	}
	openLoop := func() {
		inFlight := make(chan struct{}, o.Clients)
		interval := time.Duration(float64(time.Second) / o.PerSecond)
		for next := time.Now(); !stopping.Load(); time.Sleep(tick) {
			for now := time.Now(); !next.After(now); next = next.Add(interval) {
				due := next
				select {
				case inFlight <- struct{}{}:
					spawn(func() { one(due); <-inFlight })
				default:
					s.record(due, errDropped)
				}
			}
		}
	}
	if o.PerSecond > 0 {
		spawn(openLoop)
	} else {
		for i := 0; i < o.Clients; i++ {
			spawn(closedLoop)
		}
	}
	return func() {
		stopping.Store(true)
		defer time.AfterFunc(timeout, cancel).Stop()
		running.Wait()
		cancel()
	}, nil
}
