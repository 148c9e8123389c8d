package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const requestLimit = 20 * time.Second

// A client is a story's connection to one side.
type client struct {
	nc         *nats.Conn
	js         jetstream.JetStream
	timeout    time.Duration
	ctx        context.Context // of the current operation
	advisories chan *nats.Msg
	readers    int // the ordered consumers so far
}

func (c *client) connect(url, stream string) {
	c.timeout = requestLimit
	c.nc = must(nats.Connect(url, nats.Timeout(startLimit)))
	c.js = must(jetstream.New(c.nc, jetstream.WithDefaultTimeout(requestLimit)))
	c.advisories = make(chan *nats.Msg, 10000)
	must(c.nc.ChanSubscribe("$JS.EVENT.ADVISORY.STREAM.*."+stream, c.advisories))
	must(c.nc.ChanSubscribe("$JS.EVENT.ADVISORY.CONSUMER.*."+stream+".*", c.advisories))
	until(startLimit, func() bool { return c.api("INFO", nil).ok() })
}

func (c *client) run(work operation) facts {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	c.ctx = ctx
	return work(c)
}

// request returns the whole JSON of the answer: the types of nats.go would drop unknown fields.
func (c *client) request(m *nats.Msg) facts {
	answer, err := c.nc.RequestMsg(m, c.timeout)
	if err != nil {
		return outcome(nil, err)
	}
	return outcome(parse(answer.Data), nil)
}

func apiMessage(subject string, body any) *nats.Msg {
	m := &nats.Msg{Subject: "$JS.API." + subject}
	if body != nil {
		m.Data = []byte(text(body))
	}
	return m
}

func (c *client) api(subject string, body any) facts { return c.request(apiMessage(subject, body)) }

// ask sends a request that may have several answers.
func (c *client) ask(subject string, body any) *nats.Subscription {
	m := apiMessage(subject, body)
	m.Reply = nats.NewInbox()
	inbox := must(c.nc.SubscribeSync(m.Reply))
	check(c.nc.PublishMsg(m))
	return inbox
}

// take ends after a status, or after `most` answers.
func (c *client) take(inbox *nats.Subscription, most int) (got []*nats.Msg, err error) {
	for len(got) < most && (got == nil || got[len(got)-1].Header.Get("Status") == "") {
		m, err := inbox.NextMsg(c.timeout)
		if err != nil {
			return got, err
		}
		got = append(got, m)
	}
	return got, nil
}

// takeOvertaken completes the answers to a pull. nats-server sends the status at once, and the
// messages when their delivery is replicated.
func (c *client) takeOvertaken(inbox *nats.Subscription, got []*nats.Msg,
	batch int) ([]*nats.Msg, error) {
	last := len(got) - 1
	unsent, err := strconv.Atoi(got[last].Header.Get("Nats-Pending-Messages"))
	if err != nil {
		return got, nil
	}
	late, err := c.take(inbox, batch-unsent-last)
	return slices.Insert(got, last, late...), err
}

func received(messages []*nats.Msg, err error) facts {
	var seen []object
	for _, m := range messages {
		seen = append(seen, describe(m))
	}
	f := outcome(seen, nil)
	if err != nil {
		f["error"] = err.Error()
	}
	return f
}

// news takes the advisories that have arrived. Each side has its own elections.
func (c *client) news() (messages []*nats.Msg) {
	for len(c.advisories) > 0 {
		m := <-c.advisories
		if kind := strings.Split(m.Subject, ".")[4]; kind != "LEADER_ELECTED" &&
			kind != "QUORUM_LOST" {
			messages = append(messages, m)
		}
	}
	return messages
}
