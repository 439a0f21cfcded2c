package main

import (
	"math"
	"sort"
	"sync"
	"time"
)

type object = map[string]interface{}

// stats holds the latencies and errors since the last mark.
type stats struct {
	sync.Mutex
	since  time.Time
	micros []int
	errors map[string]int
}

func newStats() *stats {
	return &stats{since: time.Now(), errors: map[string]int{}}
}

func (s *stats) record(due time.Time, err error) {
	took := time.Since(due)
	s.Lock()
	defer s.Unlock()
	if err != nil {
		s.errors[err.Error()]++
	} else {
		s.micros = append(s.micros, int(took.Microseconds()))
	}
}

func (s *stats) succeeded() int {
	s.Lock()
	defer s.Unlock()
	return len(s.micros)
}

// progress returns a Progress of src/load/worker-messages.ts.
func (s *stats) progress() object {
	return object{"puts": s.succeeded(), "checkpoints": 0, "cpuMicros": 0}
}

// mark returns the client's part of a Mark of src/load/worker-messages.ts, and starts the next interval.
func (s *stats) mark() object {
	s.Lock()
	took, micros, errors := time.Since(s.since), s.micros, s.errors
	s.since, s.micros, s.errors = time.Now(), nil, map[string]int{}
	s.Unlock()
	sort.Ints(micros)
	percentile := func(share float64) int {
		if len(micros) == 0 {
			return 0
		}
		return micros[int(math.Ceil(share*float64(len(micros))))-1]
	}
	return object{
		"ms": took.Seconds() * 1000, "puts": len(micros), "errors": errors, "counts": object{},
		"p50Us": percentile(0.5), "p99Us": percentile(0.99), "p999Us": percentile(0.999), "maxUs": percentile(1),
	}
}
