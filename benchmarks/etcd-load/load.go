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
	InTurns                             bool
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

// load is a prepared workload with its clients: closed loops, or one open loop.
type load struct {
	options
	operate  operation
	values   []string
	stats    *stats
	cancel   context.CancelFunc
	stopping atomic.Bool
	running  sync.WaitGroup
}

// startLoad prepares a workload. Unless it runs in turns, its clients start now and run until stop is called.
func startLoad(client *clientv3.Client, o options, s *stats) (*load, error) {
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
	l := &load{options: o, operate: operate, values: randomValues(o.ValueBytes), stats: s, cancel: cancel}
	if !o.InTurns {
		l.start(o.Clients, func() bool { return !l.stopping.Load() })
	}
	return l, nil
}

// start starts the clients. Each asks admit before a call, and ends when it is refused.
func (l *load) start(clients int, admit func() bool) {
	if l.PerSecond > 0 {
		l.spawn(func() { l.openLoop(admit) })
		return
	}
	for i := 0; i < clients; i++ {
		l.spawn(func() {
			for admit() {
				l.call(time.Now())
			}
		})
	}
}

func (l *load) stop() {
	l.stopping.Store(true)
	defer time.AfterFunc(timeout, l.cancel).Stop()
	l.running.Wait()
	l.cancel()
}

func (l *load) spawn(f func()) {
	l.running.Add(1)
	go func() { defer l.running.Done(); f() }()
}

func (l *load) call(due time.Time) {
	err := l.operate(keyName(rand.Intn(l.Keys)), l.values[rand.Intn(len(l.values))])
	l.stats.record(due, err)
	if err != nil {
		time.Sleep(errorPause)
	}
}

func (l *load) openLoop(admit func() bool) {
	inFlight := make(chan struct{}, l.Clients)
	interval := time.Duration(float64(time.Second) / l.PerSecond)
	for next := time.Now(); admit(); next = next.Add(interval) {
		due := next
		for time.Now().Before(due) {
			time.Sleep(tick)
		}
		select {
		case inFlight <- struct{}{}:
			l.spawn(func() { l.call(due); <-inFlight })
		default:
			l.stats.record(due, errDropped)
		}
	}
}
