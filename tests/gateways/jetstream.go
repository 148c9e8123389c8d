// JetStream with nats.go: pull, push and ordered consumers, also after a lost connection.
package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/nats-io/nats.go"
)

const patience = time.Minute

// dialer hands out its connections, so that the test can break them.
type dialer chan net.Conn

func (d dialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err == nil {
		d <- conn
	}
	return conn, err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func check(holds bool, what ...any) {
	if !holds {
		log.Panic(what...)
	}
}

func expect(sub *nats.Subscription, sequence uint64) *nats.Msg {
	message := must(sub.NextMsg(patience))
	got := must(message.Metadata()).Sequence.Stream
	check(got == sequence, "got ", got, " instead of ", sequence)
	return message
}

func useBuckets(js nats.JetStreamContext) {
	kv := must(js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "go", History: 2}))
	must(kv.Update("a", []byte("2"), must(kv.Create("a", []byte("1")))))
	must(kv.PutString("b", "3"))
	must(0, kv.Delete("a"))
	seen := fmt.Sprint(must(kv.Keys()), len(must(kv.History("a"))), must(kv.Get("b")).Revision())
	must(0, kv.PurgeDeletes(nats.DeleteMarkersOlderThan(-1)))
	store := must(js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "go"}))
	must(store.PutString("a", "old"))
	must(store.AddLink("link", must(store.PutBytes("a", make([]byte, 300000)))))
	must(0, store.Seal())
	seen += fmt.Sprint(" ", must(kv.Status()).Values(), len(must(store.List())))
	if seen != "[b] 2 3 1 2" || len(must(store.GetBytes("link"))) != 300000 {
		log.Panic(seen)
	}
}

func main() {
	conns := make(dialer, 16)
	back := make(chan bool, 16)
	nc := must(nats.Connect(os.Args[1], nats.SetCustomDialer(conns),
		nats.ReconnectWait(10*time.Millisecond),
		nats.ReconnectHandler(func(*nats.Conn) { back <- true })))
	js := must(nc.JetStream(nats.MaxWait(patience)))
	useBuckets(js)
	must(js.AddStream(&nats.StreamConfig{Name: "GO", Subjects: []string{"go.*"}}))
	for i := 0; i < 3; i++ {
		must(js.PublishAsync("go.job", []byte(fmt.Sprint(i))))
	}
	<-js.PublishAsyncComplete()

	pull := must(js.PullSubscribe("go.job", "pull"))
	messages := must(pull.Fetch(10, nats.MaxWait(patience)))
	check(len(messages) == 3, "fetched ", len(messages))
	for _, message := range messages {
		check(message.AckSync() == nil, "an acknowledgement has failed")
	}
	_, err := pull.Fetch(2, nats.MaxWait(200*time.Millisecond))
	check(err == nats.ErrTimeout, "an empty fetch gives ", err)

	push := must(js.SubscribeSync("go.job", nats.Durable("push")))
	ordered := must(js.SubscribeSync("go.*", nats.OrderedConsumer(),
		nats.IdleHeartbeat(200*time.Millisecond)))
	for i := uint64(1); i <= 3; i++ {
		if message := expect(push, i); i < 3 {
			check(message.AckSync() == nil, "an acknowledgement has failed")
		}
		expect(ordered, i)
	}
	_, err = js.SubscribeSync("go.job", nats.Durable("push"))
	check(err != nil, "a push consumer has got a second subscription")

	(<-conns).Close()
	<-back
	check(expect(push, 3).AckSync() == nil, "an acknowledgement has failed")
	must(js.Publish("go.job", nil))
	check(expect(push, 4).AckSync() == nil, "an acknowledgement has failed")
	expect(ordered, 4)

	// far more than flow control allows at once
	for i := 0; i < 100; i++ {
		must(js.PublishAsync("go.large", make([]byte, 100_000)))
	}
	for i := uint64(5); i < 105; i++ {
		expect(ordered, i)
	}
	check(ordered.Unsubscribe() == nil, "the ordered consumer cannot be deleted")
}
