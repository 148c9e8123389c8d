package main

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	. "railgun/tests/lib/judge"
)

const requestLimit = 20 * time.Second

// A client is a story's connection to one side.
type client struct {
	nc         *nats.Conn // the newest connection
	first      *nats.Conn // it gets the advisories
	later      []*link
	url        string
	js         jetstream.JetStream
	timeout    time.Duration
	ctx        context.Context // of the current operation
	advisories chan *nats.Msg
	readers    int // the ordered consumers so far
}

func (c *client) connect(url, stream string) {
	c.timeout = requestLimit
	c.nc = Must(nats.Connect(url, nats.Timeout(StartLimit)))
	c.first, c.url = c.nc, url
	c.js = Must(jetstream.New(c.nc, jetstream.WithDefaultTimeout(requestLimit)))
	c.advisories = make(chan *nats.Msg, 10000)
	Must(c.nc.ChanSubscribe("$JS.EVENT.ADVISORY.STREAM.*."+stream, c.advisories))
	Must(c.nc.ChanSubscribe("$JS.EVENT.ADVISORY.CONSUMER.*."+stream+".*", c.advisories))
	Until(StartLimit, func() bool { return c.api("INFO", nil).ok() })
}

// A link is a connection whose socket is known.
type link struct {
	nc     *nats.Conn
	socket net.Conn
}

func (l *link) Dial(network, address string) (_ net.Conn, err error) {
	l.socket, err = net.Dial(network, address)
	return l.socket, err
}

func (c *client) connectToo(url string) {
	l := &link{}
	l.nc = Must(nats.Connect(url, nats.Timeout(StartLimit), nats.SetCustomDialer(l),
		nats.NoReconnect()))
	c.nc, c.url, c.later = l.nc, url, append(c.later, l)
}

// hangUp returns when the server has noticed the end of all connections but the first.
func (c *client) hangUp() {
	for _, l := range c.later {
		if l.nc.FlushTimeout(c.timeout) == nil {
			_ = l.socket.(*net.TCPConn).CloseWrite() // the server may have closed it
		}
		Until(patience, l.nc.IsClosed)
	}
	c.later = nil
}

func (c *client) reconnect() {
	c.hangUp()
	c.connectToo(c.url)
}

func (c *client) close() {
	c.hangUp()
	c.first.Close()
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
	if strings.HasPrefix(subject, "STREAM.CREATE.") {
		m.Data = withReplicas(m.Data)
	}
	return m
}

// withReplicas spells out the default of nats-server, because that of Railgun is three replicas.
func withReplicas(config []byte) []byte {
	if bytes.Contains(config, []byte(`"num_replicas"`)) {
		return bytes.Replace(config, []byte(`"num_replicas":0`), []byte(`"num_replicas":1`), 1)
	}
	return bytes.Replace(config, []byte(`{"`), []byte(`{"num_replicas":1,"`), 1)
}

func (c *client) api(subject string, body any) facts { return c.request(apiMessage(subject, body)) }

// ask sends a request that may have several answers.
func (c *client) ask(subject string, body any) *nats.Subscription {
	m := apiMessage(subject, body)
	m.Reply = nats.NewInbox()
	inbox := Must(c.nc.SubscribeSync(m.Reply))
	Check(c.nc.PublishMsg(m))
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

func (c *client) collect(subject string, body any, most int) ([]*nats.Msg, error) {
	inbox := c.ask(subject, body)
	defer inbox.Unsubscribe()
	return c.take(inbox, most)
}

// listen subscribes to a push consumer for so many messages. It also returns one too many.
func (c *client) listen(path string, config jetstream.ConsumerConfig,
	count int) ([]*nats.Msg, error) {
	inbox := Must(c.nc.QueueSubscribeSync(config.DeliverSubject, config.DeliverGroup))
	got, err := c.take(inbox, count)
	err = cmp.Or(err, c.nc.FlushTimeout(c.timeout))
	if extra, _ := inbox.NextMsg(0); extra != nil {
		got = append(got, extra)
	}
	Check(inbox.Unsubscribe())
	Until(patience, func() bool {
		return c.api("CONSUMER.INFO."+path, nil)["push_bound"] != "true"
	})
	return got, err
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
