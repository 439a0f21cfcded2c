package main

import (
	"sync/atomic"
	"time"
)

// After a turn on a hot key, each client still has to win once, which takes seconds.
const overtimeMax = 3 * timeout

// turnLimit is the TurnLimit of src/method/turn-limit.ts.
type turnLimit struct {
	Ms         float64
	Operations *int64
	Serial     bool
	CutOff     bool
}

// runTurn runs the clients up to the limit, waits for their last calls, and returns a TurnResult.
func (l *load) runTurn(limit turnLimit) object {
	before, begun := l.stats.succeeded(), time.Now()
	soFar := func() object {
		return object{"operations": l.stats.succeeded() - before, "ms": time.Since(begun).Seconds() * 1000}
	}
	var started atomic.Int64
	var atLimit atomic.Pointer[object]
	timer := time.AfterFunc(time.Duration(limit.Ms*float64(time.Millisecond)), func() {
		result := soFar()
		atLimit.Store(&result)
	})
	defer timer.Stop()
	clients := l.Clients
	if limit.Serial && clients > 1 {
		clients = 1
	}
	l.start(clients, func() bool {
		return atLimit.Load() == nil && (limit.Operations == nil || started.Add(1) <= *limit.Operations)
	})
	// The calls have no deadlines of their own. If one hangs, the context ends, and the rest of the row counts as errors.
	defer time.AfterFunc(time.Duration(limit.Ms)*time.Millisecond+overtimeMax, l.cancel).Stop()
	l.running.Wait()
	if result := atLimit.Load(); limit.CutOff && result != nil {
		return *result
	}
	return soFar()
}
