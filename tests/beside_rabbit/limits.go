// Stories about messages that expire, die or find no room. A time to live is either so short that
// the story waits for its end, or longer than any run.

package main

import (
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const briefMs, lastingMs = 20, 3_600_000

func outlastBrief() { time.Sleep(3 * briefMs * time.Millisecond) }

func expiryStory(s *story) {
	c, waiter := s.connect().channelWith("confirm"), s.connect().channel()
	dead := s.queue(".dead", nil)
	mixed := s.queue(".mixed",
		deadLettersTo(dead, pick(s, table{}, table{"x-message-ttl": lastingMs})))
	brief := s.queue(".brief", deadLettersTo(dead, table{"x-message-ttl": pick(s, 0, 1, briefMs)}))
	lossy := s.queue(".lossy", table{"x-message-ttl": briefMs})
	instant := s.queue(".instant", deadLettersTo(dead, table{"x-message-ttl": 0}))
	publish := func() {
		m := s.message()
		m.Expiration = fmt.Sprint(pick[any](s, "", 1, briefMs, lastingMs))
		c.publish("", pick(s, mixed, mixed, mixed, brief, lossy), true, m)
		c.sync()
		outlastBrief()
	}
	s.wander(20, publish, publish, publish, publish,
		func() { c.get(pick(s, mixed, mixed, brief), true) },
		func() { c.drain(dead) },
		func() {
			c.fill(instant, 1+s.IntN(2))
			outlastBrief()
		},
		func() {
			if len(waiter.consumers) == 0 {
				waiter.consume(instant, flags{NoAck: s.oneIn(2)}, nil)
			} else {
				pick(s, waiter.cancel, waiter.leave)()
				outlastBrief()
			}
		})
	c.drain(dead)

	// Asking for the queue would keep it alive, but a publish does not.
	unused, _ := c.declare(s.name+".unused", durable, table{"x-expires": 1000})
	s.need("the end of an unused queue", func() bool {
		c.store(unused, "")
		return len(c.returns) > 0
	})
	c.inspect(unused)
}

// Rejected jobs wait in a second queue and come back, so x-death grows.
func retryStory(s *story) {
	c := s.connect().channelWith("confirm")
	entry, exit := s.name+".entry", s.name+".exit"
	c.declareExchange(entry, "topic", durable, nil)
	c.declareExchange(exit, "fanout", flags{Durable: true, Internal: s.oneIn(3)}, nil)
	args := table{"x-dead-letter-exchange": exit}
	if s.oneIn(2) {
		args["x-dead-letter-routing-key"] = "job.again"
	}
	jobs, audit := s.queue(".jobs", args), s.queue(".audit", nil)
	wait := s.queue(".wait", table{"x-dead-letter-exchange": entry, "x-message-ttl": briefMs})
	c.bind(binding{From: entry, To: jobs, Key: "job.*"})
	c.bind(binding{From: exit, To: wait})
	c.bind(binding{From: exit, To: audit})

	// Nobody rejects in this cycle, so it ends after one turn.
	loop := s.name + ".loop"
	c.declareExchange(loop, "fanout", durable, nil)
	s.queue(".loop", table{"x-dead-letter-exchange": loop, "x-message-ttl": 1})
	c.bind(binding{From: loop, To: loop})
	c.bind(binding{From: loop, To: audit})
	astray := s.queue(".astray", table{"x-dead-letter-exchange": "missing", "x-max-length": 1})

	publish := func(headers table) {
		m := s.message()
		m.Headers, m.Expiration = headers, pick(s, "", fmt.Sprint(lastingMs))
		c.publish(entry, pick(s, "job.a", "job.b"), true, m)
		c.sync()
	}
	retry := func() {
		job, found := c.get(jobs, false)
		if !found {
			publish(pick(s, nil, table{"own": 1}, table{"CC": []any{"job.c"}, "BCC": []any{"hid"}}))
			return
		}
		c.answer("discard", job.DeliveryTag, false)
		c.sync()
		s.need("the job's return", func() bool { return c.count(jobs).number("ready") > 0 })
	}
	s.wander(12, retry, retry, retry, retry,
		func() { c.drain(audit) },
		func() {
			if job, found := c.get(jobs, true); found && s.oneIn(2) {
				publish(job.Headers)
			}
		},
		func() {
			c.fill(pick(s, loop, astray), 1)
			outlastBrief()
		})
	c.drain(audit)
}

// A queue with a limit shares an exchange with one that has none. Held messages do not count.
func fullStory(s *story) {
	c, tx := s.connect().channelWith("confirm"), s.connect().channelWith("tx")
	args := pick(s, table{"x-max-length": s.IntN(5)}, table{"x-max-length-bytes": s.IntN(11)},
		table{"x-max-length": 1 + s.IntN(2), "x-max-length-bytes": s.IntN(4)})
	args["x-overflow"] = pick(s, "reject-publish", "reject-publish-dlx", "drop-head")
	small := s.queue(".small", deadLettersTo(s.queue(".dead", nil), args))
	c.declareExchange(s.name, "fanout", durable, nil)
	c.bind(binding{From: s.name, To: small})
	c.bind(binding{From: s.name, To: s.queue(".large", nil)})
	get := func() { c.get(small, s.oneIn(2)) }
	worker := s.connect().channel()
	worker.qos(1+s.IntN(prefetchMax), false)
	s.wander(20, get, get,
		func() { c.purge(small) },
		func() {
			if len(worker.consumers) == 0 {
				worker.consume(small, flags{}, nil)
			} else {
				worker.cancel()
			}
		},
		func() {
			if holder := pick(s, c, worker); len(holder.held) > 0 {
				holder.answer(pick(s, "ack", "requeue"), holder.held[0].DeliveryTag, false)
				holder.sync()
			}
		},
		func() {
			m := s.message()
			m.Body = m.Body[len(m.Body)-1:] // for the smallest limits
			c.publish("", small, false, m)
			c.sync()
		},
		func() {
			pick(s, get, func() { c.purge(small) })()
			c.fill(small, 1)
		},
		func() { c.fill(small, 1+s.IntN(3)) },
		func() { s.observer.fill(small, 1) },
		func() {
			c.publish(s.name, "", true, s.message())
			c.sync()
		},
		func() {
			tx.publish(s.name, "", false, s.message())
			tx.commit()
		})
}

// store publishes a mandatory message and returns its confirm. Nothing is compared.
func (c *channel) store(queue, body string) (isConfirmed bool) {
	c.connection.inTime("a publish", func() {
		m := amqp.Publishing{Body: []byte(body)}
		confirm, err := c.PublishWithDeferredConfirm("", queue, true, false, m)
		isConfirmed = err == nil && confirm.Wait()
	})
	return isConfirmed
}
