// The work `overload` of bench/load, with NATS core: a service gets too many requests.
package main

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	handlerTime = 10 * time.Millisecond
	patience    = time.Second
)

// overload sends -amount requests a second, and counts the replies that come in time.
func overload(out *result) {
	service, caller := connect(*url), connect(*url)
	_, err := service.QueueSubscribe(*stream, "service", func(m *nats.Msg) {
		time.Sleep(handlerTime)
		must(m.Respond(m.Data))
	})
	must(err)
	must(service.Flush())
	payload := make([]byte, *size)
	ask := func(due time.Time) {
		_, err := caller.Request(*stream, payload, patience)
		if !errors.Is(err, nats.ErrTimeout) {
			must(err)
		}
		if err == nil && time.Since(due) <= patience {
			note(due)
		}
	}
	warmUp, isOverload = 3*time.Second, true
	measure([]func(){func() {
		for due := time.Now(); isRunning(); due = due.Add(time.Second / time.Duration(*amount)) {
			time.Sleep(time.Until(due))
			go ask(due)
		}
	}}, out)
}
