// Stories about which of several consumers or queues gets a message.

package main

import "fmt"

// The workers have different priorities, so each message has only one right consumer.
func standbyStory(s *story) {
	args := pick(s, nil, quorum)
	if args != nil {
		s.useQuorumQueues()
	}
	jobs, publisher := s.queue("", args), s.connect().channelWith("confirm")
	var workers []*channel
	for _, priority := range s.Perm(3) {
		c := s.connect().channel()
		prefetch, noAck := s.IntN(prefetchMax+1), s.oneIn(8)
		if noAck && args != nil {
			prefetch = 0 // else RabbitMQ's timing decides when this consumer has room again
		}
		c.qos(prefetch, false)
		c.consume(jobs, flags{NoAck: noAck}, table{"x-priority": priority - 1})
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

// A quorum queue has two priorities, and may requeue to the back. Each step has a new queue,
// because the place in a round and the order of requeued messages do not outlast a leader.
func roundStory(s *story) {
	s.useQuorumQueues()
	c := s.connect().channelWith("confirm")
	s.wander(1, func() {
		args := pick(s, table{}, table{"x-delivery-limit": -1}, table{"x-delivery-limit": -1},
			table{"x-max-length": 5})
		args["x-queue-type"] = "quorum"
		jobs := s.queue(fmt.Sprint(".", len(s.history)), args)
		publish := func() {
			m := s.message()
			m.Priority = pick[uint8](s, 0, 0, 4, 5, 9, 200)
			c.publish("", jobs, false, m)
			c.sync()
			s.settle()
		}
		for range 8 {
			publish()
		}
		for range 10 {
			if job, found := c.get(jobs, false); found {
				c.answer(pick(s, "ack", "requeue"), job.DeliveryTag, false)
				c.sync()
				s.settle()
			}
			if s.ready(0) < 3 || s.oneIn(2) { // Railgun begins a new round in an empty queue
				publish()
			}
		}
		s.queues = nil
		c.consume(jobs, flags{NoAck: true}, nil)
		s.settle()
		c.cancel()
	})
}

// The servers hash differently. So either only one queue at a time is bound to the exchange, or the
// story compares only that each message reaches one queue.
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
	if s.countsOnly = s.oneIn(3); s.countsOnly {
		for _, target := range n.targets {
			n.builder.bind(binding{s.name, target, fmt.Sprint(1 + s.IntN(5)), nil, false})
		}
		s.wander(15, n.publish)
		return
	}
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

// Each message must reach exactly one of the bound queues, or return if there is none.
func randomStory(s *story) {
	builder, c := s.connect().channel(), s.connect().channelWith("confirm")
	builder.declareExchange(s.name, "x-local-random", durable, nil)
	queues, isBound := []string{s.name + ".0", s.name + ".1", s.name + ".2"}, map[string]bool{}
	for _, queue := range queues {
		builder.declare(queue, durable, nil)
	}
	s.wander(8, func() {
		b := binding{From: s.name, To: pick(s, queues...)}
		if isBound[b.To] = !s.oneIn(3); isBound[b.To] {
			builder.bind(b)
		} else {
			builder.unbind(b)
		}
		c.publish(s.name, s.text(), true, s.message())
		c.sync()
		c.ask("get from each queue", func() (facts, error) {
			f := facts{}
			for _, queue := range queues {
				if m, found, err := c.Get(queue, true); err != nil {
					return nil, err
				} else if found {
					place := fmt.Sprintf("%s in a queue that is bound: %t", m.Body, isBound[queue])
					f.put(place, f.number(place)+1+int(m.MessageCount))
				}
			}
			return f, nil
		})
	})
}
