// Stories about which of several consumers or queues gets a message.

package main

import "fmt"

// The workers have different priorities, so each message has only one right consumer.
func standbyStory(s *story) {
	jobs, publisher := s.queue("", nil), s.connect().channelWith("confirm")
	var workers []*channel
	for _, priority := range s.Perm(3) {
		c := s.connect().channel()
		c.qos(s.IntN(prefetchMax+1), false)
		c.consume(jobs, flags{NoAck: s.oneIn(8)}, table{"x-priority": priority - 1})
		workers = append(workers, c)
	}
	publish := func() {
		publisher.fill(jobs, 1+s.IntN(prefetchMax))
	}
	s.wander(30, publish, func() {
		if c := pick(s, workers...); len(c.held) > 0 {
			c.answer(pick(s, "ack", "ack", "requeue"), pick(s, c.held...).DeliveryTag, false)
			c.sync()
		}
	})
}

// The servers hash differently. So only one queue at a time is bound to the exchange.
func hashStory(s *story) {
	n := newNetwork(s, s.name)
	declare := func(args table) bool {
		return n.builder.declareExchange(s.name, "x-consistent-hash", durable, args)
	}
	if !declare(pick(s, nil, table{"hash-header": "own"}, table{"hash-property": "message_id"},
		table{"hash-property": "app_id"}, table{"hash-header": "a", "hash-property": "b"})) {
		declare(nil)
	}
	n.headers = func() table { return pick(s, nil, table{"own": 1}, table{"CC": []any{"c"}}) }
	s.wander(15, n.publish, func() {
		weight := pick(s, fmt.Sprint(1+s.IntN(20)), pick(s, "+2", "007", "0", "-1", "", "a", "1.5"))
		b := binding{s.name, pick(s, n.targets...), weight, nil, false}
		if n.builder.bind(b) {
			n.publish()
			s.settle()
			n.builder.unbind(b)
		}
	})
}
