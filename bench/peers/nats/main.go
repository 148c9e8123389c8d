// nats does the work of `adminctl bench` and of bench/load with NATS and its own client.
// Usage: nats WORK [flags]. Prints one line of JSON. Payloads contain a counter, to check that all
// messages come, in order.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sort"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

type result struct {
	Count      int     `json:"count"`
	Seconds    float64 `json:"seconds"`
	Rate       float64 `json:"msgs_per_s"`
	P50        float64 `json:"p50_us"`
	P99        float64 `json:"p99_us"`
	ClientCPU  float64 `json:"client_cpu_s,omitempty"`
	Lost       int     `json:"lost"`
	OutOfOrder int     `json:"out_of_order"`
	Duplicates int     `json:"duplicates"`
	Leader     int     `json:"leader"`
}

var (
	url      = flag.String("url", nats.DefaultURL, "the server")
	stream   = flag.String("stream", "s", "the stream and its subject")
	group    = flag.String("group", "bench", "the durable consumer")
	replicas = flag.Int("replicas", 1, "ensure: replicas of the stream")
	count    = flag.Int("count", 100000, "messages")
	size     = flag.Int("size", 100, "bytes of a payload")
	inflight = flag.Int("inflight", 4000, "publishes without an answer")
	keys     = flag.Bool("keys", false, "publish: each message has its own subject, STREAM.NUMBER")
	ids      = flag.Bool("ids", false, "publish: each message has an ID")
	batch    = flag.Int("batch", 500, "messages of one fetch")
	members  = flag.Int("members", 1, "consumers of the group")
	subs     = flag.Int("subs", 1, "subscribers")
	topics   = flag.Int("topics", 1, "topics")
	window   = flag.Int("window", 100000, "ephemeral messages that are not delivered yet")
	clients  = flag.Int("clients", 1, "writers, workers, or requests at a time")
	seconds  = flag.Float64("seconds", 1, "how long single records are measured")
	longer   = flag.Float64("longer", 1, "a factor for -seconds")
	ahead    = flag.Int("ahead", 1, "workers: messages of one fetch")
	amount   = flag.Int("amount", 0, "workers: records to store first; tail, overload: a rate")
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "nats:", err)
		os.Exit(1)
	}
}

func percentile(us []float64, p float64) float64 {
	if len(us) == 0 {
		return 0
	}
	sort.Float64s(us)
	return us[int(float64(len(us)-1)*p)]
}

func connect(url string) *nats.Conn {
	onError := func(_ *nats.Conn, _ *nats.Subscription, err error) { must(err) }
	connection, err := nats.Connect(url, nats.ErrorHandler(onError))
	must(err)
	return connection
}

func jetStream(connection *nats.Conn) nats.JetStreamContext {
	onRefusal := func(_ nats.JetStream, _ *nats.Msg, err error) { must(err) }
	js, err := connection.JetStream(nats.PublishAsyncMaxPending(*inflight),
		nats.PublishAsyncErrHandler(onRefusal),
		nats.MaxWait(time.Minute))
	must(err)
	return js
}

// ensure makes the stream as soon as the servers have a leader. Their names are numbers.
func ensure(out *result) {
	js := jetStream(connect(*url))
	config := nats.StreamConfig{Name: *stream, Storage: nats.FileStorage, Replicas: *replicas}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		info, err := js.AddStream(&config, nats.MaxWait(500*time.Millisecond))
		if err == nil && *replicas > 1 {
			out.Leader, err = strconv.Atoi(info.Cluster.Leader)
		}
		if err == nil || time.Now().After(end) {
			must(err)
			return
		}
	}
}

func main() {
	works := map[string]func(*result){
		"ensure": ensure, "publish": publish, "consume": consume, "read": read,
		"writers": writers, "workers": workers, "tail": tail, "filter": filter, "get": get,
		"overload": overload,
		"ephemeral": func(out *result) {
			ephemeral(*url, *count, *size, *subs, *topics, *window, out)
		},
		"request": func(out *result) { request(*url, *count, *size, *clients, out) },
		"version": func(*result) { fmt.Println(nats.Version) },
	}
	if len(os.Args) < 2 || works[os.Args[1]] == nil {
		must(fmt.Errorf("usage: nats WORK [flags]"))
	}
	must(flag.CommandLine.Parse(os.Args[2:]))
	out := result{Count: *count}
	works[os.Args[1]](&out)
	if out.Seconds > 0 {
		out.Rate = float64(out.Count) / out.Seconds
	}
	must(json.NewEncoder(os.Stdout).Encode(out))
}
