// Shows each difference that the other stories avoid: what RabbitMQ does, and what Railgun does.

package main

import (
	"fmt"
	"regexp"
)

// A scene gets a channel with confirms, and a name for its queue. Its result must match the
// regular expression of the server.
type scene struct {
	row, rabbit, railgun string
	play                 func(c *channel, queue string) string
}

const unsupported = "406 PRECONDITION_FAILED - .* is not supported by Railgun.*"

var quorum = table{"x-queue-type": "quorum"}

var scenes = []scene{
	{"texts", "RabbitMQ", "Railgun", func(c *channel, _ string) string {
		return fmt.Sprint(c.connection.Properties["product"])
	}},
	{"turns", "5:5", `\d+:\d+`, func(c *channel, queue string) string {
		other := c.connection.channel()
		c.declare(queue, durable, nil)
		c.consume(queue, flags{}, nil)
		other.consume(queue, flags{}, nil)
		c.fill(queue, 10)
		c.story.need("ten messages", func() bool {
			return len(c.deliveries)+len(other.deliveries) == 10
		})
		return fmt.Sprint(len(c.deliveries), ":", len(other.deliveries))
	}},
	{"turns", "ba", "ab", func(c *channel, queue string) string {
		c.declare(queue, durable, nil)
		c.store(queue, "a")
		c.store(queue, "b")
		c.take(queue, 2, false)
		c.answer("requeue", 1, false)
		c.take(queue, 1, false)
		c.consume(queue, flags{NoAck: true}, nil)
		c.answer("requeue", 0, true)
		_ = c.barrier()
		c.story.need("both messages", func() bool { return len(c.deliveries) == 2 })
		return string((<-c.deliveries).Body) + string((<-c.deliveries).Body)
	}},
	{"dead letters", "ac", "ab", func(c *channel, queue string) string {
		full, _ := c.declare(queue+".full", durable,
			table{"x-overflow": "reject-publish", "x-max-length": 1})
		c.declare(queue, durable, deadLettersTo(full, table{"x-max-length": 0}))
		c.store(full, "a")
		c.store(queue, "b")
		c.story.settle()
		first := c.take(full, 1, true)
		if !c.story.round.isRailgun {
			c.store(full, "c")
		}
		return first + c.take(full, 1, true)
	}},
	{"quorum queues", "540 .*", "", lastError(quorum, func(c *channel, queue string) {
		c.delete(queue, flags{IfUnused: true, IfEmpty: true})
	})},
	{"quorum queues", "540 .*", "", lastError(quorum, func(c *channel, queue string) {
		c.qos(1, true)
		c.consume(queue, flags{}, nil)
	})},
	{"quorum queues", "ba", "ab", func(c *channel, queue string) string {
		c.declare(queue, durable, quorum)
		c.store(queue, "a")
		c.store(queue, "b")
		c.take(queue, 2, false)
		for returned, tag := range []uint64{2, 1} {
			c.answer("requeue", tag, false)
			c.story.need("a requeue",
				func() bool { return c.count(queue).number("ready") > returned })
		}
		return c.take(queue, 2, true)
	}},
	{"turns", "ba", "ab", func(c *channel, queue string) string {
		dead, _ := c.declare(queue+".dead", durable, nil)
		c.declare(queue, durable, deadLettersTo(dead, table{}))
		c.store(queue, "a")
		c.store(queue, "b")
		c.take(queue, 2, false)
		c.answer("requeue", 1, false)
		c.take(queue, 1, false)
		c.answer("discard", 0, true)
		return c.take(dead, 2, true)
	}},
	{"global prefetch", "1", "0", func(c *channel, queue string) string {
		c.declare(queue, durable, nil)
		c.fill(queue, 3)
		c.get(queue, false)
		c.qos(2, true)
		c.answer("ack", 1, false)
		c.consume(queue, flags{}, nil)
		c.story.need("a message", func() bool { return len(c.deliveries) > 0 })
		c.story.settle()
		return c.count(queue)["ready"]
	}},
	{"global prefetch", "1", "0", func(c *channel, queue string) string {
		c.declare(queue, durable, nil)
		c.fill(queue, 2)
		c.qos(1, true)
		c.consume(queue, flags{}, nil)
		c.story.need("a message", func() bool { return len(c.deliveries) > 0 })
		c.consume(queue, flags{NoAck: true}, nil)
		if c.story.round.isRailgun {
			c.story.need("the other message", func() bool { return len(c.deliveries) > 1 })
		}
		c.story.settle()
		return c.count(queue)["ready"]
	}},
	{"transactions", "0", "1", func(c *channel, queue string) string {
		tx := c.connection.channelWith("tx")
		c.declare(queue, durable, nil)
		tx.publish("amq.direct", queue, false, c.story.message())
		tx.bind(binding{From: "amq.direct", To: queue, Key: queue})
		tx.commit()
		return c.count(queue)["ready"]
	}},
	{"bindings", "1", "0", func(c *channel, queue string) string {
		c.declare(queue, durable, nil)
		c.bind(binding{From: "amq.direct", To: queue, Key: queue, Args: table{"n": int32(1)}})
		c.unbind(binding{From: "amq.direct", To: queue, Key: queue, Args: table{"n": int64(1)}})
		c.publish("amq.direct", queue, false, c.story.message())
		c.sync()
		return c.count(queue)["ready"]
	}},
	{"management API", "200", "501", func(c *channel, _ string) string {
		status, _ := askMonitor(c.connection.port, "GET", "channels")
		return fmt.Sprint(status)
	}},
	refusal(table{"x-queue-type": "stream"}, nil),
}

// lastError declares a queue, and may use it. The result is the last operation's error.
func lastError(args table, use func(*channel, string)) func(*channel, string) string {
	return func(c *channel, queue string) string {
		if c.declare(queue, durable, args); use != nil {
			use(c, queue)
		}
		return c.story.history[len(c.story.history)-1].seen["error"]
	}
}

func refusal(args table, use func(*channel, string)) scene {
	return scene{"missing features", "", unsupported, lastError(args, use)}
}

// take waits for so many messages, and joins their bodies.
func (c *channel) take(queue string, count int, noAck bool) (bodies string) {
	for range count {
		c.story.need("a message", func() bool {
			delivery, found := c.get(queue, noAck)
			bodies += string(delivery.Body)
			return found
		})
	}
	return bodies
}

// playAside plays a scene as a story without a script, so that its steps are not compared.
func (s *story) playAside(what scene, name string) string {
	aside := newStory(s.round, name, nil)
	defer func() {
		aside.disconnect()
		s.differences = aside.differences
	}()
	aside.observer = aside.connect().channelWith("confirm")
	return what.play(aside.observer, name)
}

func differenceStory(s *story) {
	var wrong []string
	for i, what := range scenes {
		s.see("a scene of the row "+what.row, facts{})
		result, expected := s.playAside(what, fmt.Sprint(s.name, ".", i)), what.rabbit
		if s.round.isRailgun {
			expected = what.railgun
		}
		if !regexp.MustCompile("^(" + expected + ")$").MatchString(result) {
			wrong = append(wrong,
				fmt.Sprintf("scene %d (%s): %q, not %q", i, what.row, result, expected))
		}
	}
	s.end(wrong...)
}
