// A test with a node of its own. Usage: go test ./examples/go
package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startNode(t *testing.T) (node struct{ Address, Kafka, NATS, HTTP string }) {
	up := exec.Command("adminctl", "up", "--temporary")
	up.Stderr = os.Stderr
	input, err := up.StdinPipe() // the node ends when this pipe closes
	require(t, err)
	output, err := up.StdoutPipe()
	require(t, err)
	require(t, up.Start())
	t.Cleanup(func() {
		require(t, input.Close())
		require(t, up.Wait())
	})
	require(t, json.NewDecoder(output).Decode(&node))
	return node
}

func TestAParcelIsStored(t *testing.T) {
	connection, err := nats.Connect(startNode(t).NATS)
	require(t, err)
	defer connection.Close()
	streams, err := jetstream.New(connection)
	require(t, err)
	_, err = streams.CreateStream(t.Context(), jetstream.StreamConfig{Name: "parcels"})
	require(t, err)
	_, err = streams.Publish(t.Context(), "parcels", []byte("a pear"))
	require(t, err)
}
