// A story's channels: how operations are compared, and what arrives unasked.

package main

import (
	"errors"
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

const newsMax = 200 // of each kind, in one step

// A channel is opened again when it has been closed.
type channel struct {
	story      *story
	connection *connection
	name       string
	mode       string // "", "confirm" or "tx"
	opening
}

// An opening is what a channel loses when it is closed.
type opening struct {
	*amqp.Channel
	deliveries chan *amqp.Delivery
	returns    chan amqp.Return
	cancels    chan string
	closes     chan *amqp.Error

	fresh     []amqp.Delivery // these three are the news of the current step
	returned  []amqp.Return
	cancelled []string

	consumers   []consumer
	prefetch    int
	held        []amqp.Delivery
	uncommitted []amqp.Delivery
	unconfirmed []*amqp.DeferredConfirmation
}

type consumer struct {
	tag   string
	limit int
	noAck bool
}

// flags are those of a declare, a delete or a consumer.
type flags struct{ Durable, AutoDelete, Exclusive, Internal, NoWait, NoAck, IfUnused, IfEmpty bool }

var durable = flags{Durable: true}

func (f flags) String() string { return fmt.Sprint(fieldsOf(f)) }

func (c *connection) channel() *channel { return c.channelWith("") }

func (c *connection) channelWith(mode string) *channel {
	s := c.story
	ch := &channel{story: s, connection: c, name: fmt.Sprint("c", len(s.channels)), mode: mode}
	ch.open()
	c.channels, s.channels = append(c.channels, ch), append(s.channels, ch)
	return ch
}

func (c *channel) open() {
	var err error
	c.opening = opening{deliveries: make(chan *amqp.Delivery, newsMax)}
	c.connection.inTime("channel.open", func() {
		if c.Channel, err = c.connection.Channel(); err == nil && c.mode == "confirm" {
			err = c.Confirm(false)
		} else if err == nil && c.mode == "tx" {
			err = c.Tx()
		}
	})
	if err != nil {
		c.story.end("cannot open a channel: " + err.Error())
	}
	c.returns = c.NotifyReturn(make(chan amqp.Return, 16))
	c.cancels = c.NotifyCancel(make(chan string, newsMax))
	c.closes = c.NotifyClose(make(chan *amqp.Error, 1))
}

// try runs an operation, and returns its result or its error.
func (c *channel) try(what string, work func() (facts, error)) (f facts) {
	var err error
	c.connection.inTime(what, func() { f, err = work() })
	if err != nil {
		if errors.Is(err, amqp.ErrClosed) {
			err = <-c.closes
		}
		f = facts{"method": c.connection.socket.blamed}.put("error", err)
		if refusal, _ := errors.AsType[*amqp.Error](err); refusal != nil {
			f.put("error", fmt.Sprint(refusal.Code, " ", refusal.Reason))
		}
	}
	if c.connection.IsClosed() {
		f["ends"] = "connection"
		c.connection.dial()
	} else if c.IsClosed() {
		c.open()
	}
	return f
}

// ask compares the first answer to an operation, and returns RabbitMQ's.
func (c *channel) ask(what string, work func() (facts, error)) facts {
	return c.story.see(c.name+" "+what, c.try(what, work))
}

// do is ask for an operation without a result.
func (c *channel) do(what string, work func() error) bool {
	return c.ask(what, func() (facts, error) { return facts{}, work() }).ok()
}

// send is for an operation without an answer. It leaves with the connection's next request.
func (c *channel) send(what string, work func() error) {
	c.do(what, func() error { return c.holding(work) })
}

func (c *channel) holding(work func() error) error {
	c.connection.socket.hold(true)
	defer c.connection.socket.hold(false)
	return work()
}

// waiting runs an operation that may have the flag no-wait, and waits for it in any case.
func (c *channel) waiting(f flags, work func() error) error {
	if !f.NoWait {
		return work()
	}
	return errors.Join(c.holding(work), c.barrier())
}

func (c *channel) barrier() error {
	return c.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil)
}

// sync compares the errors and the confirms of what has been sent.
func (c *channel) sync() facts { return c.ask("sync", c.outcome) }

func (c *channel) outcome() (facts, error) {
	f, err := facts{}, c.barrier()
	for _, confirm := range c.unconfirmed {
		f.put(fmt.Sprint("confirm", confirm.DeliveryTag), confirm.Wait())
	}
	if c.unconfirmed != nil {
		f.put("returns before the confirms", len(c.returns))
	}
	c.unconfirmed = nil
	return f, err
}

func (c *channel) news() facts {
	for len(c.deliveries) > 0 {
		c.fresh = append(c.fresh, *<-c.deliveries)
	}
	for len(c.returns) > 0 {
		c.returned = append(c.returned, <-c.returns)
	}
	for len(c.cancels) > 0 {
		c.cancelled = append(c.cancelled, <-c.cancels)
	}
	if c.IsClosed() {
		c.story.end(fmt.Sprint(c.name, " was closed unasked: ", <-c.closes))
	}
	f := facts{}
	for i, delivery := range c.fresh {
		if !c.story.countsOnly {
			f.put(fmt.Sprint("delivery", i), fieldsOf(delivery))
		}
	}
	for i, message := range c.returned {
		f.put(fmt.Sprint("return", i), fieldsOf(message))
	}
	if slices.Sort(c.cancelled); c.cancelled != nil {
		f.put("cancelled", c.cancelled)
	}
	return f
}

func (c *channel) takeNews() {
	for _, delivery := range c.fresh {
		if !slices.Contains(c.consumers, consumer{tag: delivery.ConsumerTag, noAck: true}) {
			c.held = append(c.held, delivery)
		}
	}
	c.forget(c.cancelled...)
	c.fresh, c.returned, c.cancelled = nil, nil, nil
}

func (c *channel) forget(tags ...string) {
	isGone := func(k consumer) bool { return slices.Contains(tags, k.tag) }
	c.consumers = slices.DeleteFunc(c.consumers, isGone)
}
