// nats.go against the address in the first argument: requests of both styles, and a refusal.
package main

import (
	"log"
	"os"
	"time"

	"github.com/nats-io/nats.go"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func main() {
	refused := make(chan error, 1)
	onError := nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		refused <- err
	})
	responder, err := nats.Connect(os.Args[1], nats.Timeout(time.Minute), onError)
	check(err)
	_, err = responder.QueueSubscribe("go.*", "workers", func(m *nats.Msg) {
		check(m.Respond(m.Data))
	})
	check(err)
	check(responder.Publish("go.#", nil))
	log.Print(<-refused)
	check(responder.FlushTimeout(time.Minute))
	for _, style := range []nats.Option{nats.Name("new style"), nats.UseOldRequestStyle()} {
		client, err := nats.Connect(os.Args[1], nats.Timeout(time.Minute), style)
		check(err)
		reply, err := client.Request("go.echo", []byte("hi"), time.Minute)
		check(err)
		if string(reply.Data) != "hi" {
			log.Panic(reply)
		}
		if _, err = client.Request("nobody", nil, time.Minute); err != nats.ErrNoResponders {
			log.Panic(err)
		}
	}
}
