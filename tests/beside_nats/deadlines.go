// The story of deadlines that expire. It compares what comes in the end, but not when, nor in which
// order.

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	. "railgun/tests/lib/judge"
)

const shortWait = 10 * time.Millisecond

func deadlineStory(s *story) {
	c := newCrew(s)
	s.steps, s.afterRestart = 2, c.reconnect
	c.reconnect()
	s.wander(c.survey, func() {
		c.neglect()
		c.answerLate()
	})
}

func (c *crew) hireHasty(attempts int) *member {
	config := jetstream.ConsumerConfig{Name: "hasty", Durable: "hasty", AckWait: shortWait,
		MaxDeliver: attempts}
	if c.oneIn(2) {
		config.AckWait = 0
		config.BackOff = slices.Repeat([]time.Duration{shortWait}, max(1, attempts-1))
	}
	if !c.isQueue() && c.oneIn(2) {
		config.AckPolicy = jetstream.AckAllPolicy
	}
	return c.join(config)
}

// takeAttempts pulls several times, and answers nothing.
func (m *member) takeAttempts(pulls, batch int) {
	reconnects := m.oneIn(2)
	what := fmt.Sprintf("%s takes %d times %d, reconnects: %t", m.path, pulls, batch, reconnects)
	m.do(what, without(`.*\.(consumer_seq|NumPending)`, func(c *client) facts {
		var all []*nats.Msg
		for range pulls {
			got, err := m.fetch(c, batch)
			if all = append(all, got...); err != nil {
				return received(all, err)
			}
			if reconnects {
				c.reconnect()
			}
		}
		slices.SortFunc(all, byAttempt)
		m.hold(c, all[:1])
		return received(all, nil)
	}))
}

// neglect lets all attempts at some messages expire.
func (c *crew) neglect() {
	m, count := c.hireHasty(1+c.IntN(3)), 1+c.IntN(8)
	for range count {
		m.supply()
	}
	m.takeAttempts(m.config.MaxDeliver, m.pending())
	m.hasGivenUp = true
	Until(patience, func() bool { // nats-server gives up only while it has a pull
		m.pullBriefly(c.theirs)
		return c.theirs.api("CONSUMER.INFO."+m.path, nil)["num_ack_pending"] == "0"
	})
	m.info()
	m.takeNothing()
	c.checkEndings()
	c.settle(c.message(len(c.subjects) - c.IntN(count)))
	if !c.hasLimits() {
		c.awaitEmpty() // the row "given-up messages"
	}
	m.clearAway()
}

// answerLate answers the first attempt at a message, after later ones have come.
func (c *crew) answerLate() {
	m := c.hireHasty(-1)
	m.supply()
	m.takeAttempts(2+c.IntN(2), 1)
	m.answer(len(c.subjects), pick(c.story, "+ACK", "+TERM"))
	c.survey()
	m.takeNothing()
	m.clearAway()
}

func (m *member) clearAway() {
	m.leave()
	m.do(api("STREAM.PURGE."+m.name, nil))
}
