// The work of `adminctl bench publish`, `consume` and `read`, with JetStream.
package main

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

func payloadOf(number uint64) []byte {
	payload := make([]byte, *size)
	binary.LittleEndian.PutUint64(payload, number)
	return payload
}

func numberIn(m *nats.Msg) uint64 {
	return binary.LittleEndian.Uint64(m.Data)
}

func publishAsync(js nats.JetStreamContext, number uint64) {
	subject, options := *stream, []nats.PubOpt{nats.StallWait(time.Minute)}
	if *keys {
		subject += fmt.Sprint(".", number)
	}
	if *ids {
		options = append(options, nats.MsgId(fmt.Sprint(number)))
	}
	_, err := js.PublishAsync(subject, payloadOf(number), options...)
	must(err)
}

func flush(js nats.JetStreamContext) {
	select {
	case <-js.PublishAsyncComplete():
	case <-time.After(time.Minute):
		must(fmt.Errorf("no answer to %d publishes", js.PublishAsyncPending()))
	}
}

func store(records int) {
	js := jetStream(connect(*url))
	for i := 0; i < records; i++ {
		publishAsync(js, uint64(i))
	}
	flush(js)
}

func publish(out *result) {
	start := time.Now()
	store(*count)
	out.Seconds = time.Since(start).Seconds()
}

func join(connection *nats.Conn) *nats.Subscription {
	member, err := jetStream(connection).PullSubscribe(*stream, *group, nats.AckExplicit(),
		nats.MaxAckPending(20000))
	must(err)
	return member
}

// fetch returns nothing if no message came in time, or if a new consumer has no leader yet.
func fetch(member *nats.Subscription, most int) []*nats.Msg {
	messages, err := member.Fetch(most, nats.MaxWait(time.Second))
	if err != nats.ErrTimeout && err != nats.ErrNoResponders {
		must(err)
	}
	return messages
}

// consume checks that every message comes to one member, once, and in rising order. The clock
// stops at the last message, although other members may still wait for their fetch.
func consume(out *result) {
	seen := make([]int32, *count)
	var total, duplicates, outOfOrder int64
	var ended sync.Once
	done := make(chan bool)
	var start time.Time
	for i := 0; i < *members; i++ {
		connection := connect(*url)
		member := join(connection)
		if i == 0 {
			start = time.Now()
		}
		go func() {
			for next := uint64(0); atomic.LoadInt64(&total) < int64(*count); {
				for _, m := range fetch(member, *batch) {
					if !atomic.CompareAndSwapInt32(&seen[numberIn(m)], 0, 1) {
						atomic.AddInt64(&duplicates, 1)
					}
					if numberIn(m) < next {
						atomic.AddInt64(&outOfOrder, 1)
					}
					next = numberIn(m) + 1
					must(m.Ack())
					atomic.AddInt64(&total, 1)
				}
			}
			must(connection.Flush())
			ended.Do(func() { close(done) })
		}()
	}
	<-done
	out.Seconds = time.Since(start).Seconds()
	out.Duplicates = int(atomic.LoadInt64(&duplicates))
	out.OutOfOrder = int(atomic.LoadInt64(&outOfOrder))
}

func read(out *result) {
	js := jetStream(connect(*url))
	seen := 0
	done := make(chan bool)
	start := time.Now()
	_, err := js.Subscribe(*stream, func(m *nats.Msg) {
		if numberIn(m) != uint64(seen) {
			out.OutOfOrder++
		}
		if seen++; seen == *count {
			close(done)
		}
	}, nats.OrderedConsumer())
	must(err)
	<-done
	out.Seconds = time.Since(start).Seconds()
}
