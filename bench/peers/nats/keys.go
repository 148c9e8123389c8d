// The work of bench/load/keys.c, with JetStream. The keys are subjects.
package main

import (
	"fmt"
	"math/rand"
	"time"

	"github.com/nats-io/nats.go"
)

const keyCount = 100000

func subjectOf(number int) string {
	return fmt.Sprintf("k.%d.%d.%d", number%10, number%100, number%keyCount)
}

// storeKeys makes a stream for the subjects, and fills it unless that was done before.
func storeKeys() nats.JetStreamContext {
	js := jetStream(connect(*url))
	info, err := js.AddStream(&nats.StreamConfig{Name: "keys", Subjects: []string{"k.>"},
		Storage: nats.FileStorage, AllowDirect: true})
	must(err)
	for i := int(info.State.Msgs); i < *amount; i++ {
		_, err := js.PublishAsync(subjectOf(i), payloadOf(uint64(i)), nats.StallWait(time.Minute))
		must(err)
	}
	flush(js)
	return js
}

// filter counts the records of the stream, also those that filter_subject leaves out.
func filter(out *result) {
	js := storeKeys()
	subject := map[int]string{10: "k.7.*.*", 100: "k.*.7.*"}[*ahead]
	fmt.Println("begin")
	start := time.Now()
	for out.Count = 0; time.Since(start).Seconds() < *seconds; out.Count += *amount {
		next := 7
		done := make(chan bool)
		reader, err := js.Subscribe(subject, func(m *nats.Msg) {
			if numberIn(m) != uint64(next) {
				out.OutOfOrder++
			}
			if next += *ahead; next >= *amount {
				close(done)
			}
		}, nats.OrderedConsumer())
		must(err)
		<-done
		must(reader.Unsubscribe())
	}
	out.Seconds = time.Since(start).Seconds()
}

func get(out *result) {
	js := storeKeys()
	fmt.Println("begin")
	start := time.Now()
	for out.Count = 0; time.Since(start).Seconds() < *seconds; out.Count++ {
		_, err := js.GetLastMsg("keys", subjectOf(rand.Intn(*amount)), nats.DirectGet())
		must(err)
	}
	out.Seconds = time.Since(start).Seconds()
}
