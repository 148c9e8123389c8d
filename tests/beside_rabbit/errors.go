// The greeting, and the mistakes and rare uses that the other stories do not draw.

package main

import amqp "github.com/rabbitmq/amqp091-go"

func errorStory(s *story) {
	c, queue := s.connect().channel(), s.queue("", nil)
	greeting := c.connection.Connection
	s.see("the greeting", facts{}.putTyped("capabilities", greeting.Properties["capabilities"]).
		put("version", []int{greeting.Major, greeting.Minor}).put("locales", greeting.Locales).
		put("channels", greeting.Config.ChannelMax).put("frame", greeting.Config.FrameSize).
		put("heartbeat", greeting.Config.Heartbeat))
	c.declareExchange(s.name, "direct", durable, nil)

	publish := func(m amqp.Publishing) {
		c.publish("", pick(s, queue, "nowhere"), false, m)
		c.sync()
	}
	mode := func() {
		pick(s, c.commit, c.rollback, func() { c.do("tx", c.Tx) },
			func() { c.do("confirm", func() error { return c.Confirm(false) }) })()
	}
	someQueue := func() string { return pick(s, "", "", "missing", queue, replyQueue) }
	someExchange := func() string { return pick(s, "", "missing", s.name) }
	someBinding := func() binding {
		return pick(s, binding{From: someExchange(), To: someQueue()},
			binding{From: someExchange(), To: someExchange(), ToExchange: true})
	}
	steps := []func(){
		func() { mode(); mode(); mode() },
		func() { c.do("flow on", func() error { return c.Flow(true) }) },
		func() { c.do("flow off", func() error { return c.Flow(false) }) },
		func() { c.do("recover in place", func() error { return c.Recover(false) }) },
		func() {
			c.send("immediate",
				func() error { return c.Publish("", queue, false, true, s.message()) })
			c.sync()
		},
		func() { publish(amqp.Publishing{UserId: "other"}) },
		func() { publish(amqp.Publishing{Expiration: pick(s, "x", "-1", "1.5", "315360000001")}) },
		func() {
			publish(amqp.Publishing{Headers: table{pick(s, "CC", "BCC"): pick[any](s, "a", 1)}})
		},
		func() {
			c.answer(pick(s, "ack", "requeue"), uint64(s.IntN(2)), s.oneIn(2))
			c.sync()
		},
		func() {
			c.consumeAs("twice", queue, flags{}, nil)
			c.consumeAs("twice", queue, flags{}, nil)
		},
		func() {
			c.consume(queue, flags{}, pick(s, table{"x-priority": pick[any](s, 5, -1, "a")},
				table{"x-stream-offset": "first"}, table{"x-cancel-on-ha-failover": true}))
		},
		func() { c.consume(someQueue(), flags{}, nil) },
		func() { c.get(someQueue(), false) },
		func() { c.purge(someQueue()) },
		func() { c.inspect(someQueue()) },
		func() { c.bind(someBinding()) },
		func() { c.unbind(someBinding()) },
		func() { c.declare(pick(s, "amq.own", replyQueue, s.name+"\r\n"), durable, nil) },
		func() { c.declare("", durable, quorum) },
		func() {
			c.declareExchange(s.name+".bad", "direct", durable, table{"alternate-exchange": 1})
		},
		func() { // what comes before a mistake counts, and what follows it does not
			c.publish("", queue, false, s.message())
			c.publish("missing", "", false, s.message())
			c.fill(queue, 1)
			s.settle()
			c.drain(queue)
		},
	}
	s.wander(25, func() {
		if s.oneIn(2) {
			c.declare(queue, durable, nil) // an empty name now means this queue
		}
		pick(s, steps...)()
		c.do("close", c.Close)
	})
	if s.oneIn(8) {
		publish(amqp.Publishing{Body: make([]byte, 16<<20+s.IntN(2))})
		c.drain(queue)
	}
}
