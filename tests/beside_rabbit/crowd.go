// Stories in which chance decides who gets which message. They compare how many are delivered in
// each step, and at the end that each was finished once.

package main

import (
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

type crowd struct {
	*story
	finished []string
}

// answer acknowledges or requeues one message, whichever channel holds it.
func (w *crowd) answer(requeues bool) (found bool) {
	var held []amqp.Delivery
	for _, c := range w.channels {
		held = append(held, c.held...)
	}
	if held == nil {
		return false
	}
	chosen := pick(w.story, held...)
	for _, c := range w.channels {
		c.held = slices.DeleteFunc(c.held, func(d amqp.Delivery) bool {
			return d.Acknowledger == chosen.Acknowledger && d.DeliveryTag == chosen.DeliveryTag
		})
	}
	if requeues {
		w.see("requeue one", facts{}.put("sent", chosen.Reject(true)))
	} else {
		w.see("ack one", facts{}.put("sent", chosen.Ack(false)))
		w.finished = append(w.finished, string(chosen.Body))
	}
	return true
}

func (w *crowd) work(queues []string, more ...func()) {
	w.countsOnly = true
	publisher := w.connect().channelWith("confirm")
	publish := func() { publisher.fill(pick(w.story, queues...), 1+w.IntN(5)) }
	answer := func() { w.answer(w.oneIn(4)) }
	w.wander(25, append(more, publish, answer, answer, answer)...)
	for w.answer(false) {
		w.settle()
	}
	slices.Sort(w.finished)
	w.see("in the end", facts{}.put("finished", w.finished))
}

// Consumers of one queue, some on the same channel or connection, have a prefetch each.
func crowdStory(s *story) {
	queue, shared := s.queue("", nil), s.connect()
	channels := []*channel{shared.channel(), shared.channel(), s.connect().channel()}
	for range 2 + s.IntN(3) {
		c := pick(s, channels...)
		c.qos(1+s.IntN(2), false)
		c.consume(queue, flags{}, nil)
	}
	(&crowd{story: s}).work(s.queues)
}

// The queues of one channel share a prefetch that changes, as with Celery.
func globalStory(s *story) {
	c := s.connect().channel()
	limit := func() { c.qos(1+s.IntN(6), true) }
	limit()
	for _, suffix := range []string{".a", ".b", ".c"}[s.IntN(3):] {
		c.consume(s.queue(suffix, nil), flags{}, nil)
	}
	queues := s.queues
	s.queues = nil
	(&crowd{story: s}).work(queues, limit)
	s.queues = queues
}
