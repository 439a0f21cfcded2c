// Command etcd-load generates load with etcd's Go client, against etcd or Coterie's etcd gateway.
//
// It is the Go counterpart of src/load/serve-worker.ts: it reads one JSON request per line from standard input, and
// writes one reply per line. Its only argument is {"url": "http://host:port"}.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

type request struct {
	Type  string
	Load  options
	Fill  options
	Limit turnLimit
}

type worker struct {
	client *clientv3.Client
	stats  *stats
	load   *load
}

func (w *worker) handle(r request) (result interface{}, err error) {
	switch r.Type {
	case "fill":
		err = fill(w.client, r.Fill)
	case "load":
		w.load, err = startLoad(w.client, r.Load, w.stats)
	case "run":
		result = w.load.runTurn(r.Limit)
	case "stalls":
		// There is no event loop to sample.
	case "unload", "close":
		if w.load != nil {
			w.load.stop()
			w.load = nil
			result = w.stats.mark()["errors"]
		}
	case "progress":
		result = w.stats.progress()
	case "mark":
		result = w.stats.mark()
	default:
		err = fmt.Errorf("unknown request %q", r.Type)
	}
	return result, err
}

func main() {
	// The client shares the cores with the servers, so it trades memory for CPU time.
	debug.SetGCPercent(800)
	var target struct{ URL string }
	if len(os.Args) != 2 || json.Unmarshal([]byte(os.Args[1]), &target) != nil {
		log.Fatal(`usage: etcd-load '{"url": "http://host:port"}'`)
	}
	// Errors are counted. The client would also log each one.
	quiet := zap.NewProductionConfig()
	quiet.Level.SetLevel(zap.ErrorLevel)
	// All clients share one connection, which lets gRPC batch their frames.
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{target.URL},
		LogConfig:   &quiet,
		DialTimeout: 20 * time.Second,
		DialOptions: []grpc.DialOption{grpc.WithBlock()},
	})
	if err != nil {
		log.Fatal(err)
	}
	w := worker{client: client, stats: newStats()}
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var reply interface{} = "open"
	for out.Encode(reply) == nil {
		var message struct {
			ID      int
			Request request
		}
		if in.Decode(&message) != nil {
			return
		}
		if result, err := w.handle(message.Request); err != nil {
			reply = object{"id": message.ID, "error": err.Error()}
		} else {
			reply = object{"id": message.ID, "result": result}
		}
	}
}
