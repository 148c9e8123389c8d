// Stories about what a message carries, and about direct replies.

package main

import (
	"bytes"
	"math"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	replyQueue = "amq.rabbitmq.reply-to"
	paddedTime = "03600000"
)

func (s *story) text() string {
	return pick(s, "", "", "a", "application/json", "Größe", " a\r\nb ", strings.Repeat("t", 255))
}

func (s *story) value(depth int) any {
	if depth > 0 && s.oneIn(4) {
		return pick[any](s, s.headers(depth-1), []any{}, []any{s.value(depth - 1), s.value(0)})
	}
	return pick[any](s, s.text(), s.text(), s.text(), "\x00\xff", nil, true, int8(-1), uint8(255),
		int16(-2), uint16(65535), int32(-3), uint32(1<<31),
		int64(math.MinInt64), float32(1.5), -0.1,
		amqp.Decimal{Scale: 2, Value: 314}, time.Unix(1_000_000_000, 0), []byte{0, 255})
}

func (s *story) headers(depth int) table {
	headers := table{}
	for range s.IntN(5) {
		headers[pick(s, "a", "A", "task", "", "x-own", "amqp", "content-type",
			"traceparent", "a b:",
			"rg-key", "Nats-Msg-Id", "Größe", strings.Repeat("h", 128))] = s.value(depth)
	}
	return headers
}

func (s *story) richMessage() amqp.Publishing {
	body := s.message().Body
	padding := pick(s, 0, 0, 0, 100, 8184, 8185, pick(s, 131064, 131065, 131065, 1_100_000))
	body = append(body, bytes.Repeat([]byte{0xce}, max(padding-len(body), 0))...)
	return amqp.Publishing{Headers: s.headers(2), ContentType: s.text(), ContentEncoding: s.text(),
		DeliveryMode: uint8(s.IntN(3)), Priority: pick[uint8](s, 0, 4, 255),
		CorrelationId: s.text(),
		ReplyTo:       s.text(), Expiration: pick(s, "", "3600000", paddedTime), MessageId: s.text(),
		Timestamp: pick(s, time.Time{}, time.Unix(1, 0), time.Unix(1<<40, 0)), Type: s.text(),
		UserId: pick(s, "", "guest"), AppId: s.text(), Body: pick(s, body, body, body, nil)}
}

func propertyStory(s *story) {
	c, reader := s.connect().channelWith("confirm"), s.connect().channel()
	pushed := s.queue(".pushed", nil)
	fetched := s.queue(".fetched", deadLettersTo(pushed, table{}))
	reader.consume(pushed, flags{NoAck: true}, nil)
	c.declareExchange(s.name, "fanout", durable, nil)
	c.bind(binding{From: s.name, To: fetched})
	s.wander(12,
		func() {
			c.publish("", pick(s, pushed, pushed, "nowhere"), true, s.richMessage())
			c.sync()
		},
		func() {
			c.publish(s.name, s.text(), false, s.richMessage())
			c.sync()
			reader.inspect(fetched)
			message, _ := reader.get(fetched, false)
			reader.answer(pick(s, "ack", "discard"), message.DeliveryTag, false)
			reader.sync()
		})
}

// Many messages leave in one piece, and their publisher may go at once. Their order must hold.
func burstStory(s *story) {
	c, reader := s.connect().channelWith(pick(s, "", "confirm")), s.connect().channel()
	queue := s.queue("", nil)
	c.declareExchange(s.name, "fanout", durable, nil)
	c.bind(binding{From: s.name, To: queue})
	s.wander(1, func() {
		count := 1 + s.IntN(newsMax)
		for range count {
			c.publish(pick(s, "", s.name), queue, false, s.message())
		}
		if s.oneIn(2) {
			c.do("close the connection", c.connection.Close)
		} else {
			c.sync()
		}
		s.need("the burst", func() bool { return reader.count(queue).number("ready") == count })
		reader.qos(pick(s, 0, 30, 100), s.oneIn(2))
		reader.consume(queue, flags{}, nil)
		for s.settle(); len(reader.held) > 0; s.settle() {
			reader.answer(pick(s, "ack", "ack", "requeue"),
				pick(s, reader.held...).DeliveryTag, true)
			reader.sync()
		}
		reader.leave()
	})
}

func replyStory(s *story) {
	requests, server := s.queue("", nil), s.connect().channelWith(pick(s, "", "confirm"))
	shared := s.connect()
	clients := []*channel{shared.channel(), shared.channelWith("confirm")}
	var addresses []string
	listen := func() { pick(s, clients...).consume(replyQueue, flags{NoAck: !s.oneIn(6)}, nil) }
	request := func() {
		c, m := pick(s, clients...), s.message()
		if len(c.consumers) == 0 && !s.oneIn(5) {
			c.consume(replyQueue, flags{NoAck: true}, nil)
		}
		m.ReplyTo = replyQueue
		c.publish("", requests, false, m)
		c.sync()
		s.settle()
		if got, found := server.get(requests, true); found {
			addresses = append(addresses[max(len(addresses)-1, 0):], got.ReplyTo)
		}
	}
	for addresses == nil {
		request()
	}
	reply := func() {
		server.publish("", pick(s, addresses...), false, s.richMessage())
		server.sync()
	}
	s.wander(15, listen, request, request, request, reply, reply, reply, reply,
		func() { s.observer.inspect(pick(s, replyQueue, addresses[0])) },
		func() { pick(s, clients...).cancel() },
		func() { pick(s, clients...).leave() })
}
