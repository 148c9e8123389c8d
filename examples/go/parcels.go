// Parcels stores a message and consumes it, with nats.go. Start a node with `adminctl up --nats`.
//
// Usage: go run ./examples/go [HOST:PORT]
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func main() {
	address := "127.0.0.1:4222"
	if len(os.Args) > 1 {
		address = os.Args[1]
	}
	if err := run(address); err != nil {
		log.Fatal(err)
	}
}

func run(address string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	connection, err := nats.Connect(address)
	if err != nil {
		return err
	}
	defer connection.Close()
	js, err := jetstream.New(connection)
	if err != nil {
		return err
	}

	config := jetstream.StreamConfig{Name: "parcels", Subjects: []string{"parcels.>"}}
	stream, err := js.CreateStream(ctx, config)
	if err != nil {
		return err
	}
	// Publish returns when the message is on stable storage.
	stored, err := js.Publish(ctx, "parcels.sent", []byte("a pear"))
	if err != nil {
		return err
	}
	fmt.Println("stored at sequence", stored.Sequence)

	// A durable consumer is a Railgun group: the server keeps its position.
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "tracking"})
	if err != nil {
		return err
	}
	message, err := consumer.Next()
	if err != nil {
		return err
	}
	fmt.Printf("received %s: %s\n", message.Subject(), message.Data())
	return message.DoubleAck(ctx)
}
