// The story of a stream's messages: publishing, getting and removing them.

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	. "railgun/tests/lib/judge"
)

type messages struct {
	*story
	config jetstream.StreamConfig
	last   int
	large  int
	isFull bool
	ids    []string
}

func messageStory(s *story) {
	m := &messages{story: s, config: s.streamConfig()}
	m.config.AllowDirect, m.config.Duplicates = true, time.Hour
	m.config.MaxMsgs, m.config.MaxMsgSize = pick[int64](s, -1, -1, 8), pick[int32](s, -1, 2000)
	m.config.MaxMsgsPerSubject = pick[int64](s, -1, -1, 1, 3)
	m.config.Discard = pick(s, jetstream.DiscardOld, jetstream.DiscardNew)
	m.config.AllowRollup, m.config.AllowMsgTTL = s.oneIn(3), s.oneIn(4)
	m.config.DenyDelete, m.config.DenyPurge = s.oneIn(8), s.oneIn(8) && !m.config.AllowRollup
	s.do(api("STREAM.CREATE."+s.name, m.config))
	s.wander(m.survey, m.publish, m.publish, m.publish, m.publish, m.publish, m.publish, m.get,
		m.getDirectly, m.getBatch, m.remove, m.details, m.readInOrder)
	s.do(api("STREAM.DELETE."+s.name, nil))
	s.checkAdvisories()
}

func (m *messages) sequence() int { return max(1, m.last+1-m.IntN(8)) }

func (m *messages) info() {
	info := m.streamInfo()
	m.last = info.number("state.last_seq")
	m.isFull = info.number("state.messages") == int(m.config.MaxMsgs)
}

func (s *story) streamInfo() facts { return s.settle(api("STREAM.INFO."+s.name, nil)) }

func (m *messages) survey() {
	m.info()
	m.readInOrder()
	m.checkAdvisories()
	m.ids = nil // at a restart, nats-server forgets the IDs of removed messages
}

func (m *messages) headers() nats.Header {
	h := nats.Header{}
	switch m.IntN(14) {
	case 0:
		h["Colour"], h["empty"] = []string{"red", "grün: 1"}, []string{""}
	case 1:
		for i := range 40 {
			h.Set(fmt.Sprint("H", i), "v")
		}
	case 2, 3:
		m.ids = append(m.ids, fmt.Sprint("id", len(m.history)))
		h.Set(jetstream.MsgIDHeader, pick(m.story, m.ids...))
	case 4:
		h.Set(jetstream.ExpectedStreamHeader, pick(m.story, m.name, "other"))
	case 5:
		h.Set(jetstream.ExpectedLastSeqHeader, fmt.Sprint(m.last+m.IntN(2)))
	case 6, 7:
		h.Set(jetstream.ExpectedLastSubjSeqHeader, fmt.Sprint(pick(m.story, 0, m.last)))
		if m.oneIn(2) {
			h.Set(jetstream.ExpectedLastSubjSeqSubjHeader, m.filter())
		}
	case 8:
		h.Set(jetstream.MsgRollup, pick(m.story, "sub", "sub", "all", "other"))
	case 9:
		h.Set(jetstream.MsgTTLHeader, pick(m.story, "1h", "3600", "never", "soon", "1ms"))
	}
	return h
}

func (s *story) store(subject string, headers nats.Header, size int) facts {
	data := []byte(strings.Repeat(fmt.Sprint("m", len(s.history)), size)[:size])
	what := fmt.Sprint("publish ", size, " bytes to ", subject, " ", headers)
	return s.do(what, func(c *client) facts {
		return c.request(&nats.Msg{Subject: subject, Header: headers, Data: data})
	})
}

func (m *messages) publish() {
	headers, size := m.headers(), pick(m.story, 0, 10, 10, 1000)
	if len(headers) == 0 && m.oneIn(5) {
		size = pick(m.story, 2000, 2001)
		if m.large < 2 && m.oneIn(3) { // the row "pending counts"
			size = 100000
			m.large++
		}
	}
	refusesAll := m.config.Discard == jetstream.DiscardNew && m.config.Replicas > 1
	if m.isFull && (headers.Get(jetstream.MsgRollup) != "" ||
		refusesAll && m.config.MaxMsgsPerSubject > 0) {
		m.remove() // the row "full streams"
		return
	}
	m.store(m.subject(), headers, size)
	m.info()
}

func (m *messages) anyTime() string {
	return pick(m.story, "2001-01-01T00:00:00Z", "2100-01-01T00:00:00Z")
}

func (m *messages) query() object {
	return pick(m.story, object{"seq": m.sequence()}, object{"last_by_subj": m.filter()},
		object{"seq": m.sequence(), "next_by_subj": m.filter()}, object{"start_time": m.anyTime()},
		pick(m.story, object{}, object{"seq": 1, "last_by_subj": m.subject()}))
}

func (m *messages) get() { m.read(api("STREAM.MSG.GET."+m.name, m.query())) }

func (m *messages) direct(suffix string, body any, most int) {
	subject := "DIRECT.GET." + m.name + suffix
	m.read(subject+" "+text(body), func(c *client) facts {
		return received(c.collect(subject, body, most))
	})
}

func (m *messages) getDirectly() {
	if m.oneIn(4) {
		m.direct("."+m.subject(), nil, 1)
	} else {
		m.direct("", m.query(), 1)
	}
}

func (m *messages) getBatch() {
	batch, filters := 2+m.IntN(4), []string{m.filter(), m.filter()}
	m.direct("", pick(m.story,
		object{"batch": batch, "seq": m.sequence(), "next_by_subj": m.filter()},
		object{"batch": batch, "start_time": m.anyTime(), "next_by_subj": m.filter()},
		object{"multi_last": filters},
		// Beyond the last sequence, nats-server would find nothing.
		object{"multi_last": filters, "up_to_seq": min(m.sequence(), m.last), "batch": batch}), 100)
}

func (m *messages) remove() {
	m.drop()
	m.info()
}

func (m *messages) drop() {
	if m.oneIn(2) {
		m.do(api("STREAM.MSG.DELETE."+m.name, object{"seq": m.sequence(), "no_erase": m.oneIn(2)}))
	} else {
		body := pick(m.story, object{}, object{"seq": m.sequence()}, object{"keep": 1 + m.IntN(5)},
			object{"seq": 2, "keep": 1})
		if m.oneIn(2) {
			body["filter"] = m.filter()
		}
		rest := object{"seq": body["seq"], "next_by_subj": ">"}
		if body["seq"] != nil && !m.theirs.api("STREAM.MSG.GET."+m.name, rest).ok() {
			body["seq"] = m.last + 1 // see "emptied streams" in the manual
		}
		m.do(api("STREAM.PURGE."+m.name, body))
	}
}

func (m *messages) details() {
	deleted := object{"deleted_details": m.last > 0} // else nats-server would list the sequence 0
	m.settle(api("STREAM.INFO."+m.name,
		pick(m.story, object{"subjects_filter": m.filter()}, deleted)))
}

func (m *messages) readInOrder() {
	config := pick(m.story, jetstream.OrderedConsumerConfig{},
		jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverLastPolicy},
		jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy},
		jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy,
			OptStartSeq: uint64(m.sequence())})
	config.FilterSubjects, config.HeadersOnly = []string{m.filter()}, m.oneIn(4)
	m.read("read in order "+text(config), func(c *client) facts {
		c.readers++
		config.NamePrefix = fmt.Sprint("reader", c.readers)
		return outcome(c.readInOrder(m.name, config))
	})
}

func (c *client) readInOrder(stream string, config jetstream.OrderedConsumerConfig) (any, error) {
	consumer, err := c.js.OrderedConsumer(c.ctx, stream, config)
	if err != nil {
		return nil, err
	}
	info, seen := consumer.CachedInfo(), []object{}
	// nats.go replaces the consumer if its first pull comes too early for a cluster of nats-server.
	defer func() { c.api("CONSUMER.DELETE."+stream+"."+consumer.CachedInfo().Name, nil) }()
	if info.NumPending == 0 {
		return seen, nil
	}
	iterator, err := consumer.Messages()
	if err != nil {
		return nil, err
	}
	defer iterator.Stop()
	for range info.NumPending {
		m, err := iterator.Next(jetstream.NextContext(c.ctx))
		if err != nil {
			return nil, err
		}
		meta := Must(m.Metadata())
		meta.Consumer = strings.TrimPrefix(meta.Consumer, config.NamePrefix)
		seen = append(seen, object{"subject": m.Subject(), "data": string(m.Data()),
			"headers": m.Headers(), "meta": meta})
	}
	return seen, nil
}
