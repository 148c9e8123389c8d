// What one consumer of a crew does.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type member struct {
	*crew
	config     jetstream.ConsumerConfig
	path       string            // STREAM.CONSUMER
	held       map[int]*delivery // by stream sequence
	floor      uint64            // the consumer sequence up to which nats-server ignores answers
	hasGivenUp bool
}

// A delivery is the newest attempt at a message.
type delivery struct {
	messages   map[*client]*nats.Msg
	isReturned bool // it will come again
}

func (d *delivery) say(word string) operation {
	return func(c *client) facts {
		return c.request(&nats.Msg{Subject: d.messages[c].Reply, Data: []byte(word)})
	}
}

func (m *member) acksAll() bool  { return m.config.AckPolicy == jetstream.AckAllPolicy }
func (m *member) isPushed() bool { return m.config.DeliverSubject != "" }

func (m *member) meta(sequence int) *nats.MsgMetadata {
	return metaOf(m.held[sequence].messages[m.theirs])
}

// metaOf is empty for a status.
func metaOf(m *nats.Msg) *nats.MsgMetadata {
	meta, _ := m.Metadata()
	return cmp.Or(meta, &nats.MsgMetadata{})
}

func byAttempt(a, b *nats.Msg) int {
	return cmp.Or(cmp.Compare(metaOf(a).Sequence.Stream, metaOf(b).Sequence.Stream),
		cmp.Compare(metaOf(a).NumDelivered, metaOf(b).NumDelivered))
}

func (m *member) configure() bool {
	what, work := api("CONSUMER.CREATE."+m.path, object{"stream_name": m.name, "config": m.config})
	return m.do(what, only("name", work)).ok()
}

func (m *member) info() facts {
	names := `config\..*|num_pending|num_ack_pending`
	if !m.hasGivenUp { // the row "given-up messages"
		names += "|num_redelivered"
	}
	what, work := api("CONSUMER.INFO."+m.path, nil)
	return m.settle(what, only(names, work))
}

func (m *member) pending() int { return m.info().number("num_pending") }

func (m *member) room() int { return cmp.Or(m.config.MaxAckPending, 1000) - len(m.held) }

func (m *member) leave() {
	m.checkEndings()
	m.do(api("CONSUMER.DELETE."+m.path, nil))
	m.members = slices.DeleteFunc(m.members, func(other *member) bool { return other == m })
}

// take gets all returned messages, in any order, and then so many new ones.
func (m *member) take(fresh int) {
	again := 0
	for _, d := range m.held {
		if d.isReturned {
			again++
		}
	}
	if again+fresh == 0 {
		return
	}
	what := fmt.Sprintf("%s takes %d again and %d new", m.path, again, fresh)
	m.do(what, without(`.*\.consumer_seq`, func(c *client) facts {
		got, err := m.fetch(c, again+fresh)
		slices.SortFunc(got[:min(again, len(got))], byAttempt) // the row "redeliveries"
		m.hold(c, got)
		return received(got, err)
	}))
}

func (m *member) fetch(c *client, count int) ([]*nats.Msg, error) {
	if m.isPushed() {
		return c.listen(m.path, m.config, count)
	}
	return c.collect("CONSUMER.MSG.NEXT."+m.path, object{"batch": count}, count)
}

func (m *member) hold(c *client, got []*nats.Msg) {
	if m.config.AckPolicy == jetstream.AckNonePolicy {
		return
	}
	for _, message := range got {
		sequence := int(metaOf(message).Sequence.Stream)
		d := cmp.Or(m.held[sequence], &delivery{messages: map[*client]*nats.Msg{}})
		m.held[sequence], d.messages[c], d.isReturned = d, message, false
	}
}

func (m *member) pullBriefly(c *client) facts {
	body := object{"batch": 1, "expires": 50 * time.Millisecond}
	return received(c.collect("CONSUMER.MSG.NEXT."+m.path, body, 1))
}

func (m *member) takeNothing() { m.do(m.path+" takes nothing", m.pullBriefly) }

func (m *member) supply() { m.add(pick(m.story, m.subjectsOf(m.config.FilterSubject)...), nil) }

func (m *member) receive() {
	if m.oneIn(2) {
		m.supply()
	}
	switch ready, batch := min(m.pending(), m.room()), 1+m.IntN(5); {
	case m.isPushed():
		m.take(ready)
	case batch > ready:
		m.take(ready)
		m.takeNothing()
	default:
		m.take(batch)
	}
}

// drain takes all messages, and acknowledges only to make room.
func (m *member) drain() {
	m.take(min(m.pending(), m.room()))
	for m.pending() > 0 {
		m.answer(m.answerable()[0], "+ACK")
		m.take(min(m.pending(), m.room()))
	}
}

func (m *member) workOff() {
	for open := m.answerable(); len(open) > 0; open = m.answerable() {
		m.answer(slices.Max(open), "+ACK")
	}
}

func (m *member) answerable() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.held)), func(sequence int) bool {
		return m.meta(sequence).Sequence.Consumer <= m.floor // the row "acknowledging all"
	})
}

func (m *member) answerSome() {
	for range 1 + m.IntN(3) {
		if len(m.answerable()) == 0 {
			m.receive()
			continue
		}
		sequence, words := pick(m.story, m.answerable()...), []string{"+ACK", "+ACK", "+TERM"}
		if !m.held[sequence].isReturned {
			words = append(words, "-NAK", "-NAK", "-NAK", "-NAK", "-NAK 1.5h", "+WPI")
		}
		word := pick(m.story, words...)
		if word == "-NAK" && int(m.meta(sequence).NumDelivered) == m.config.MaxDeliver {
			m.giveUp(sequence)
		} else {
			m.answer(sequence, word)
		}
	}
}

func (m *member) answer(sequence int, word string) {
	m.do(fmt.Sprintf("%s says %q to %d", m.path, word, sequence), m.held[sequence].say(word))
	switch word {
	case "-NAK":
		m.held[sequence].isReturned = true
	case "+ACK", "+TERM":
		if m.acksAll() {
			m.floor = m.meta(sequence).Sequence.Consumer
			maps.DeleteFunc(m.held, func(other int, _ *delivery) bool { return other < sequence })
		}
		delete(m.held, sequence)
	}
}

// giveUp returns a last attempt. nats-server notices that only when it delivers the next message.
func (m *member) giveUp(sequence int) {
	m.supply()
	if m.held[sequence] == nil {
		return // the new message has displaced it
	}
	pending := m.pending()
	m.answer(sequence, "-NAK")
	delete(m.held, sequence)
	m.take(min(pending, m.room()))
	m.hasGivenUp, m.hasLeftovers = true, m.isInterest()
	m.checkEndings()
	m.settle(m.message(sequence))
	if m.isQueue() { // the row "given-up messages"
		m.theirs.api("STREAM.MSG.DELETE."+m.name, object{"seq": sequence})
		m.state()
	}
}

func (m *member) changeLimit() {
	if m.config.MaxAckPending > 0 {
		m.config.MaxAckPending = max(pick(m.story, 2, 5, 1000), len(m.held)) // "redeliveries"
		m.configure()
		m.info()
	}
}

// changeFilter evens out the differences of the row "changed filters".
func (m *member) changeFilter() {
	filter := m.anyFilter()
	if filter == "" && m.config.FilterSubject != "" {
		filter = m.name + ".>" // nats-server would not notice new messages
	}
	if m.hasRival(m.config.Name, filter) {
		return
	}
	m.supply()
	m.drain() // else it is unknown how far each side has looked ahead
	m.state()
	matchesOlder, holdsOthers := false, false
	for i, subject := range m.subjects {
		if m.held[i+1] != nil {
			holdsOthers = holdsOthers || !matches(subject, filter)
		} else if m.isQueue() || m.isInterest() && m.acksAll() {
			matchesOlder = matchesOlder || matches(subject, filter) && m.theyHave(i+1)
		}
	}
	// nats-server would keep an older message for the new filter, but not deliver it. And it would
	// not notice when a limit removes a held message that is outside the filter.
	if matchesOlder || holdsOthers && (m.isInterest() || m.stream.MaxMsgs > 0) {
		m.workOff()
		m.state()
	}
	for n := m.IntN(4); n > 0 && !m.isInterest(); n-- {
		m.publish()
	}
	m.config.FilterSubject = filter
	m.configure()
	if matchesOlder && m.isQueue() {
		m.theirs.api("CONSUMER.RESET."+m.path, object{"seq": 1})
	}
	m.info()
}
