// The work of `adminctl bench ephemeral` and `request`, with NATS core. With one topic, every
// subscriber has a connection and gets every message. With more topics, message k has the topic
// bench.(k%subs).(k/subs), and subscription i is bench.i.*, all on one connection.
package main

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// What one subscriber has received. Fills a cache line of its own.
type subscriber struct {
	seen       int64
	last       int64
	outOfOrder int64
	_          [40]byte
}

func (s *subscriber) take(m *nats.Msg) {
	n := int64(binary.LittleEndian.Uint64(m.Data))
	if n <= s.last {
		s.outOfOrder++
	}
	s.last = n
}

func ephemeral(url string, count, size, subs, topics, window int, out *result) {
	publisher := connect(url)
	defer publisher.Close()
	seen := make([]subscriber, subs)
	connections := []*nats.Conn{}
	names := make([]string, topics)
	subscribe := func(c *nats.Conn, subject string, s *subscriber) {
		s.last = -1
		subscription, err := c.Subscribe(subject, func(m *nats.Msg) {
			s.take(m)
			atomic.AddInt64(&s.seen, 1)
		})
		must(err)
		must(subscription.SetPendingLimits(-1, -1))
	}
	var total int64 // number of deliveries, used if all come on one connection
	if topics == 1 {
		names[0] = "bench"
		for i := range seen {
			c := connect(url)
			connections = append(connections, c)
			subscribe(c, "bench", &seen[i])
		}
	} else {
		c := connect(url)
		connections = append(connections, c)
		for k := range names {
			names[k] = fmt.Sprintf("bench.%d.%d", k%subs, k/subs)
		}
		// One channel for all, because a goroutine for each of 10,000 subscriptions is slower.
		channel := make(chan *nats.Msg, 2*window)
		for i := range seen {
			seen[i].last = -1
			_, err := c.ChanSubscribe(fmt.Sprintf("bench.%d.*", i), channel)
			must(err)
		}
		last := int64(-1)
		go func() {
			for m := range channel {
				n := int64(binary.LittleEndian.Uint64(m.Data))
				if n <= last {
					seen[0].outOfOrder++
				}
				last = n
				atomic.AddInt64(&total, 1)
			}
		}()
	}
	for _, c := range connections {
		must(c.Flush())
	}
	done := func() int64 {
		if topics > 1 {
			return atomic.LoadInt64(&total)
		}
		least := atomic.LoadInt64(&seen[0].seen)
		for i := range seen {
			if n := atomic.LoadInt64(&seen[i].seen); n < least {
				least = n
			}
		}
		return least
	}
	payload := make([]byte, size)
	start := time.Now()
	for i := 0; i < count; i++ {
		if i%1024 == 0 {
			for int64(i)-done() > int64(window) { // wait, because the server disconnects slow clients
				time.Sleep(50 * time.Microsecond)
			}
		}
		binary.LittleEndian.PutUint64(payload, uint64(i))
		must(publisher.Publish(names[i%topics], payload))
	}
	must(publisher.Flush())
	deadline := time.Now().Add(30 * time.Second)
	for done() < int64(count) && time.Now().Before(deadline) {
		time.Sleep(100 * time.Microsecond)
	}
	out.Seconds = time.Since(start).Seconds()
	out.Lost = count - int(done())
	for i := range seen {
		out.OutOfOrder += int(seen[i].outOfOrder)
	}
	for _, c := range connections {
		c.Close()
	}
}

// request has `inFlight` goroutines on one connection. Each waits for its reply.
func request(url string, count, size, inFlight int, out *result) {
	responder, requester := connect(url), connect(url)
	_, err := responder.Subscribe("bench", func(m *nats.Msg) { must(m.Respond(m.Data)) })
	must(err)
	must(responder.Flush())
	latencies := make([]float64, count)
	var wrong int64
	var all sync.WaitGroup
	all.Add(inFlight)
	start := time.Now()
	for first := 0; first < inFlight; first++ {
		go func(first int) {
			defer all.Done()
			payload := make([]byte, size)
			for i := first; i < count; i += inFlight {
				binary.LittleEndian.PutUint64(payload, uint64(i))
				t := time.Now()
				m, err := requester.Request("bench", payload, 5*time.Second)
				must(err)
				latencies[i] = float64(time.Since(t).Nanoseconds()) / 1000
				if numberIn(m) != uint64(i) {
					atomic.AddInt64(&wrong, 1)
				}
			}
		}(first)
	}
	all.Wait()
	out.Seconds = time.Since(start).Seconds()
	out.OutOfOrder = int(wrong)
	out.P50, out.P99 = percentile(latencies, 0.5), percentile(latencies, 0.99)
	responder.Close()
	requester.Close()
}
