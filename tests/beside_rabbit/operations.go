// The operations of AMQP that several stories use. All but count compare their answers.

package main

import (
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

func countsOf(q amqp.Queue, err error) (facts, error) {
	return facts{}.put("ready", q.Messages).put("consumers", q.Consumers), err
}

func (c *channel) count(queue string) facts {
	return c.try("a passive declare", func() (facts, error) {
		return countsOf(c.QueueDeclarePassive(queue, false, false, false, false, nil))
	})
}

func (c *channel) inspect(queue string) facts {
	return c.story.see(describe(c.name+" passive declare", queue), c.count(queue))
}

// declare returns the name that the server has answered with.
func (c *channel) declare(queue string, f flags, args table) (name string, ok bool) {
	var q amqp.Queue
	ok = c.ask(describe("declare", queue, f, args), func() (facts, error) {
		err := c.waiting(f, func() (err error) {
			q, err = c.QueueDeclare(queue, f.Durable, f.AutoDelete, f.Exclusive, f.NoWait, args)
			return err
		})
		return fieldsOf(q), err
	}).ok()
	return q.Name, ok
}

// queue declares a durable queue whose counts are compared after each step.
func (s *story) queue(suffix string, args table) string {
	name, ok := s.observer.declare(s.name+suffix, durable, args)
	if !ok {
		s.end("the story's queue was refused")
	}
	s.queues = append(s.queues, name)
	return name
}

func (c *channel) delete(queue string, f flags) bool {
	return c.ask(describe("delete", queue, f), func() (facts, error) {
		count, err := c.QueueDelete(queue, f.IfUnused, f.IfEmpty, false)
		return facts{}.put("deleted", count), err
	}).ok()
}

func (c *channel) purge(queue string) {
	c.ask(describe("purge", queue), func() (facts, error) {
		count, err := c.QueuePurge(queue, false)
		return facts{}.put("purged", count), err
	})
}

func (c *channel) declareExchange(name, kind string, f flags, args table) bool {
	return c.do(describe("declare exchange", name, kind, f, args), func() error {
		return c.waiting(f, func() error {
			return c.ExchangeDeclare(name, kind,
				f.Durable, f.AutoDelete, f.Internal, f.NoWait, args)
		})
	})
}

func (c *channel) deleteExchange(name string, f flags) bool {
	return c.do(describe("delete exchange", name, f), func() error {
		return c.waiting(f, func() error { return c.ExchangeDelete(name, f.IfUnused, f.NoWait) })
	})
}

type binding struct {
	From, To, Key string
	Args          table
	ToExchange    bool
}

func (c *channel) bind(b binding) bool {
	f := flags{NoWait: c.story.oneIn(6)}
	return c.do(describe("bind", fieldsOf(b), f), func() error {
		return c.waiting(f, func() error {
			if b.ToExchange {
				return c.ExchangeBind(b.To, b.Key, b.From, f.NoWait, b.Args)
			}
			return c.QueueBind(b.To, b.Key, b.From, f.NoWait, b.Args)
		})
	})
}

func (c *channel) unbind(b binding) {
	c.do(describe("unbind", fieldsOf(b)), func() error {
		if b.ToExchange {
			return c.ExchangeUnbind(b.To, b.Key, b.From, false, b.Args)
		}
		return c.QueueUnbind(b.To, b.Key, b.From, b.Args)
	})
}

// message returns one whose body begins with its number.
func (s *story) message() amqp.Publishing {
	s.published++
	return amqp.Publishing{Body: fmt.Append(nil, s.published)}
}

func (c *channel) publish(exchange, key string, mandatory bool, m amqp.Publishing) {
	c.send(describe("publish", exchange, key, mandatory, fieldsOf(m)), func() error {
		confirm, err := c.PublishWithDeferredConfirm(exchange, key, mandatory, false, m)
		if confirm != nil {
			c.unconfirmed = append(c.unconfirmed, confirm)
		}
		return err
	})
}

func (c *channel) fill(queue string, count int) {
	for range count {
		c.publish("", queue, false, c.story.message())
	}
	c.sync()
}

func (c *channel) get(queue string, noAck bool) (delivery amqp.Delivery, found bool) {
	c.ask(describe("get", queue, flags{NoAck: noAck}), func() (_ facts, err error) {
		delivery, found, err = c.Get(queue, noAck)
		return fieldsOf(delivery), err
	})
	if found && !noAck {
		c.held = append(c.held, delivery)
	}
	return delivery, found
}

func (c *channel) drain(queue string) {
	for found := true; found; {
		_, found = c.get(queue, true)
	}
}

func (c *channel) qos(count int, global bool) {
	what := fmt.Sprint("prefetch ", count, ", global ", global)
	if c.do(what, func() error { return c.Qos(count, 0, global) }) {
		c.prefetch = count
	}
}

func (c *channel) consume(queue string, f flags, args table) bool {
	return c.consumeAs(fmt.Sprint("tag", len(c.story.history)), queue, f, args)
}

func (c *channel) consumeAs(tag, queue string, f flags, args table) bool {
	var source <-chan amqp.Delivery
	if !c.do(describe("consume", queue, tag, f, args), func() error {
		return c.waiting(f, func() (err error) {
			source, err = c.Consume(queue, tag, f.NoAck, f.Exclusive, false, f.NoWait, args)
			return err
		})
	}) {
		return false
	}
	go func(sink chan *amqp.Delivery) {
		for delivery := range source {
			sink <- &delivery
		}
	}(c.deliveries)
	k := consumer{tag: tag, noAck: f.NoAck}
	if !f.NoAck {
		k.limit = c.prefetch
	}
	c.consumers = append(c.consumers, k)
	return true
}

// cancel ends one of the channel's consumers, or else an unknown one.
func (c *channel) cancel() {
	tag := "unknown"
	if len(c.consumers) > 0 {
		tag = pick(c.story, c.consumers...).tag
	}
	c.do(describe("cancel", tag), func() error { return c.Cancel(tag, false) })
	c.forget(tag)
}

// answer sends "ack", "requeue" or "discard" for a tag.
func (c *channel) answer(verb string, tag uint64, multiple bool) {
	rejects := !multiple && c.story.oneIn(2)
	c.send(fmt.Sprint(verb, " ", tag, ", multiple ", multiple), func() error {
		if verb == "ack" {
			return c.Ack(tag, multiple)
		} else if rejects {
			return c.Reject(tag, verb == "requeue")
		}
		return c.Nack(tag, multiple, verb == "requeue")
	})
	c.held = slices.DeleteFunc(c.held, func(d amqp.Delivery) bool {
		isMeant := d.DeliveryTag == tag || multiple && (tag == 0 || d.DeliveryTag < tag)
		if isMeant && c.mode == "tx" {
			c.uncommitted = append(c.uncommitted, d)
		}
		return isMeant
	})
}

func (c *channel) commit() {
	c.do("commit", c.TxCommit)
	c.uncommitted = nil
}

func (c *channel) rollback() {
	c.do("rollback", c.TxRollback)
	c.held, c.uncommitted = append(c.held, c.uncommitted...), nil
}

// leave ends the channel in one of the three ways.
func (c *channel) leave() {
	switch c.story.IntN(4) {
	case 0:
		c.do("close the connection", c.connection.Close)
	case 1:
		c.do("cut the connection", c.connection.cut)
	default:
		c.do("close", c.Close)
	}
}
