// Stories in which workers take the messages of one queue. Each delivery is compared, so at most
// one consumer at a time may have room for a message.

package main

import (
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const prefetchMax = 3

type workshop struct {
	*story
	jobs, dead string
	publisher  *channel
	workers    []*channel
	isShared   bool // several may consume at once
	isSingle   bool // the server lets only one of them
	isGlobal   bool // the prefetch is that of the channel
	holdsOne   bool // so the order of requeued messages cannot matter
}

func deadLettersTo(queue string, args table) table {
	args["x-dead-letter-exchange"], args["x-dead-letter-routing-key"] = "", queue
	return args
}

func newWorkshop(s *story, workers int, mode string, args table) *workshop {
	if !s.oneIn(4) {
		deadLettersTo(s.name+".dead", args)
	}
	w := &workshop{story: s, jobs: s.queue("", args), dead: s.queue(".dead", nil),
		publisher: s.connect().channelWith(pick(s, "", "confirm"))}
	for range workers {
		w.workers = append(w.workers, s.connect().channelWith(mode))
	}
	return w
}

func jobStory(s *story) {
	w := newWorkshop(s, 3, "", table{})
	w.isShared = true
	w.work(60, w.get, w.get, w.purge, w.hurry, w.hurry)
}

func priorityStory(s *story) {
	args := pick(s, table{}, table{"x-message-ttl": lastingMs}, table{"x-max-length": 6})
	args["x-max-priority"] = pick(s, 1, 3, 5, 9, 10, 255)
	w := newWorkshop(s, 2, "", args)
	w.work(30, w.get, w.get, w.purge, w.publish, w.hurry)
}

func prefetchStory(s *story) {
	w := newWorkshop(s, 2, "", table{})
	w.isGlobal = true
	w.work(30, w.get, w.limit, w.publish)
}

func lengthStory(s *story) {
	w := newWorkshop(s, 2, "", table{"x-max-length": pick(s, 0, 1, 3, 6)})
	w.work(30, w.get, w.get, w.purge, w.hurry)
}

func singleStory(s *story) {
	w := newWorkshop(s, 2, "", table{"x-single-active-consumer": true})
	w.isSingle = true
	w.work(30, w.consume, w.get, w.purge)
}

func txStory(s *story) {
	w := newWorkshop(s, 2, "tx", table{})
	publish := func(c *channel) {
		c.publish("", pick(s, w.jobs, w.jobs, "nowhere"), s.oneIn(2), s.message())
		c.sync()
	}
	w.work(40, w.get, publish, publish, (*channel).commit, (*channel).commit, (*channel).rollback)
}

// useQuorumQueues lets each look wait for RabbitMQ's quorum queues. They share a log, so a confirm
// of one follows the others' earlier work.
func (s *story) useQuorumQueues() {
	fence := s.connect().channelWith("confirm")
	name, _ := fence.declare(s.name+".fence", durable, quorum)
	s.flush = func() {
		fence.store(name, "")
		time.Sleep(5 * time.Millisecond) // they may read a message from the disk in the background
	}
}

func quorumStory(s *story) {
	s.useQuorumQueues()
	args := table{"x-queue-type": "quorum"}
	if !s.oneIn(4) {
		args["x-delivery-limit"] = pick(s, 0, 1, 2, 3)
	}
	w := newWorkshop(s, 1, "", args)
	w.holdsOne = true
	w.work(30, w.get, w.get, w.purge, w.requeue)
}

func (w *workshop) work(count int, more ...func(*channel)) {
	steps := append(more, w.publish, w.publish, w.publish, w.consume, w.consume, w.limit,
		(*channel).cancel, w.finish, w.requeue, w.giveUp)
	w.wander(count, func() {
		if w.ready(1) > 0 {
			w.collectDead()
		}
		if w.isShared && len(w.consumers()) > 1 {
			w.stock()
		}
		c := pick(w.story, w.workers...)
		if len(c.held) == 0 {
			c = pick(w.story, w.workers...)
		}
		if len(c.held) > 0 && w.oneIn(3) {
			pick(w.story, w.finish, w.requeue)(c)
		} else {
			pick(w.story, steps...)(c)
		}
	})
	w.collectDead()
	w.observer.delete(w.jobs, flags{})
	w.settle()
	for _, c := range w.workers {
		c.answer("ack", 0, true)
		c.sync()
	}
}

func (w *workshop) consumers() (all []consumer) {
	for _, c := range w.workers {
		all = append(all, c.consumers...)
	}
	return all
}

// stock leaves more messages in the queue than one step can take.
func (w *workshop) stock() {
	for w.ready(0) <= prefetchMax {
		w.publisher.fill(w.jobs, 2*prefetchMax)
		w.settle()
	}
}

func (w *workshop) publish(*channel) {
	priority := uint8(0) // a burst has one, or its order would depend on the consumer's speed
	if !w.holdsOne {
		priority = pick[uint8](w.story, 0, 0, 1, 2, 3, 5, 9, 10, 200)
	}
	for range 1 + w.IntN(3) {
		m := w.message()
		m.Priority, m.DeliveryMode = priority, uint8(w.IntN(3))
		w.publisher.publish("", w.jobs, w.oneIn(2), m)
	}
	w.publisher.sync()
}

func (w *workshop) limit(c *channel) {
	if w.isGlobal {
		c.qos(1+w.IntN(prefetchMax), true)
	} else {
		c.qos(w.IntN(prefetchMax+1), false)
	}
}

func (w *workshop) consume(c *channel) {
	others, f := w.consumers(), flags{NoWait: w.oneIn(5)}
	switch {
	case len(c.consumers) > 0, w.holdsOne && len(c.held) > 0:
		return
	case w.holdsOne:
		c.qos(1, false)
	case others == nil, w.isSingle:
		f.NoAck, f.Exclusive = w.oneIn(6), w.oneIn(8)
		w.limit(c)
	case w.isShared && !slices.ContainsFunc(others, func(k consumer) bool { return k.limit == 0 }):
		w.stock()
		c.qos(1+w.IntN(prefetchMax), false)
	default:
		return
	}
	if w.isGlobal && len(c.held) > 0 { // on RabbitMQ, a full prefetch would stop it
		f.NoAck = false
	}
	c.consume(w.jobs, f, nil)
}

func (w *workshop) get(c *channel) {
	if !w.holdsOne || len(c.held) == 0 {
		c.get(w.jobs, w.oneIn(4) || w.isGlobal) // or RabbitMQ may lose a part of the prefetch
	}
}

func (w *workshop) purge(c *channel) {
	if len(w.consumers()) < 2 && w.oneIn(2) {
		c.purge(w.jobs)
	}
}

func (w *workshop) answer(c *channel, verb string) {
	if len(c.held) == 0 || w.oneIn(8) {
		c.answer(verb, 0, true)
	} else {
		c.answer(verb, pick(w.story, c.held...).DeliveryTag, w.oneIn(3))
	}
}

func (w *workshop) finish(c *channel) {
	w.answer(c, pick(w.story, "ack", "ack", "discard"))
	c.sync()
}

// collectDead compares the dead letters of one step, in any order.
func (w *workshop) collectDead() {
	w.observer.ask("get all dead letters", func() (facts, error) {
		for f := (facts{}); ; {
			letter, found, err := w.observer.Get(w.dead, true)
			if !found {
				return f, err
			}
			letter.DeliveryTag, letter.MessageCount = 0, 0
			f.put(string(letter.Body), fieldsOf(letter))
		}
	})
}

// unmix leaves a channel with the messages of one consumer, or of one get. Those of several return
// in groups, and a waiting consumer would see which group comes first.
func (w *workshop) unmix(c *channel) {
	all := slices.Concat(c.held, c.uncommitted)
	if len(all) == 0 || w.consumers() == nil {
		return
	}
	kept := all[0].ConsumerTag
	isOther := func(d amqp.Delivery) bool {
		return d.ConsumerTag != kept || kept == "" && d.DeliveryTag != all[0].DeliveryTag
	}
	if !slices.ContainsFunc(all, isOther) {
		return
	}
	if len(c.consumers) > 0 {
		kept = c.consumers[0].tag
	}
	for _, delivery := range slices.Clone(c.held) {
		if isOther(delivery) {
			c.answer("ack", delivery.DeliveryTag, false)
		}
	}
	if c.sync(); c.mode == "tx" {
		c.commit()
	}
	w.settle()
}

// A requeue gets a transaction of its own. It would race with the room that an ack makes.
func (w *workshop) requeue(c *channel) {
	if c.mode == "tx" {
		c.commit()
		w.settle()
	}
	w.unmix(c)
	if c.mode == "tx" {
		w.answer(c, "requeue")
		c.commit()
	} else if w.oneIn(5) {
		c.do("recover", func() error { return c.Recover(true) })
		c.held = nil
	} else {
		w.answer(c, "requeue")
		c.sync()
	}
}

func (w *workshop) giveUp(c *channel) {
	w.unmix(c)
	tag := uint64(pick(w.story, 1, 2, 1000))
	for _, delivery := range c.held {
		if delivery.DeliveryTag == tag {
			tag = 1000
		}
	}
	if w.oneIn(3) {
		c.answer(pick(w.story, "ack", "requeue", "discard"), tag, w.oneIn(3))
		c.sync()
	} else {
		c.leave()
	}
}

// hurry does not wait between two operations whose order programs rely on.
func (w *workshop) hurry(c *channel) {
	for _, worker := range w.workers {
		if len(worker.consumers) > 0 {
			worker.cancel()
		}
	}
	switch w.IntN(4) {
	case 0:
		c.publish("", w.jobs, false, w.message())
	case 1:
		w.answer(c, "requeue")
	case 2:
		w.answer(c, "ack")
		c.do("close", c.Close)
	case 3:
		c.publish("", w.jobs, false, w.message())
		c.do("close", c.Close)
	}
	if w.oneIn(4) {
		c.purge(w.jobs)
	} else {
		w.get(c)
	}
	w.observer.inspect(w.jobs)
}
