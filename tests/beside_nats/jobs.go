// The story of deliveries: pull and push consumers, acknowledgements, pauses and new leaders.
// Deadlines are an hour away, so that nothing depends on the machine's speed.

package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	. "railgun/tests/lib/judge"
)

const jobBytes = 1000

type jobs struct {
	*story
	config   jetstream.StreamConfig
	workers  [2]*worker
	subjects []string // of all that was published
}

// A worker uses one durable consumer.
type worker struct {
	*jobs
	config jetstream.ConsumerConfig
	path   string                           // STREAM.CONSUMER
	held   map[uint64]map[*client]*nats.Msg // by stream sequence
	course course
}

func jobStory(s *story) {
	j := &jobs{story: s, config: s.streamConfig()}
	j.config.Retention = pick(s, jetstream.LimitsPolicy, jetstream.LimitsPolicy,
		jetstream.InterestPolicy, jetstream.WorkQueuePolicy)
	s.do(api("STREAM.CREATE."+s.name, j.config))
	s.afterRestart = j.noteNewLeader
	s.wander(j.survey, j.publish, j.work, j.work, j.work)
}

func (j *jobs) hired() []*worker {
	return slices.DeleteFunc(slices.Clone(j.workers[:]), func(w *worker) bool { return w == nil })
}

func (j *jobs) noteNewLeader() {
	for _, w := range j.hired() {
		w.course.isDeliveryVague, w.course.isAckVague = true, true
	}
}

func (j *jobs) survey() {
	j.streamInfo()
	for _, w := range j.hired() {
		w.info()
	}
	j.checkAdvisories()
}

func (j *jobs) publish() {
	for range 1 + j.IntN(5) {
		subject := j.subject()
		j.store(subject, pick(j.story, nil, nats.Header{"Colour": {"red"}}), jobBytes)
		j.subjects = append(j.subjects, subject)
		for _, w := range j.hired() {
			w.course.notePublish(w.wants(subject))
		}
	}
}

func (j *jobs) work() {
	i := j.IntN(len(j.workers))
	switch w := j.workers[i]; {
	case w == nil:
		j.workers[i] = j.hire(i)
	case j.oneIn(15):
		j.do(api("CONSUMER.DELETE."+w.path, nil))
		j.workers[i] = nil
		j.streamInfo()
	case j.oneIn(6):
		pick(j.story, w.pause, w.reset, w.purge, w.stepDown)()
		j.survey()
	default:
		pick(j.story, w.receive, w.answer)()
		w.info()
	}
}

// hire returns nil if the consumer is refused.
func (j *jobs) hire(number int) *worker {
	name := fmt.Sprint("durable", number)
	s, last := j.story, len(j.subjects)
	config := jetstream.ConsumerConfig{Durable: name, AckWait: time.Hour,
		MaxDeliver: pick(s, -1, 100), MaxAckPending: pick(s, 0, 4)}
	config.FilterSubjects = pick(s, nil, []string{s.filter()},
		[]string{s.name + ".c", s.name + ".a.*"})
	switch s.IntN(10) {
	case 0:
		config.AckPolicy = jetstream.AckAllPolicy
	case 1:
		config.AckPolicy, config.MaxAckPending = jetstream.AckNonePolicy, 0
	case 2:
		config.DeliverPolicy = pick(s, jetstream.DeliverNewPolicy, jetstream.DeliverLastPolicy)
		if config.FilterSubjects == nil && j.config.Retention == jetstream.InterestPolicy {
			config.FilterSubjects = []string{s.name + ".>"} // the row "last message"
		}
	case 3:
		config.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
		config.OptStartSeq = uint64(1 + s.IntN(last+1))
	case 4:
		config.MaxRequestBatch = 3
	case 5, 6:
		config.DeliverSubject, config.DeliverGroup = "to."+s.name+"."+name, pick(s, "", "group")
	}
	if s.round.nodes > 1 && j.config.Retention == jetstream.WorkQueuePolicy {
		// A cluster of nats-server would go on counting a consumer that it has refused.
		config.FilterSubjects = []string{s.name + []string{".c", ".a.*"}[number]}
		config.AckPolicy = jetstream.AckExplicitPolicy
		config.DeliverPolicy, config.OptStartSeq = jetstream.DeliverAllPolicy, 0
	}
	w := &worker{j, config, s.name + "." + name, map[uint64]map[*client]*nats.Msg{},
		course{isReplicated: j.config.Replicas > 1}}
	w.course.isLoose = w.course.isReplicated || j.config.Retention != jetstream.LimitsPolicy ||
		config.DeliverPolicy == jetstream.DeliverLastPolicy ||
		config.AckPolicy == jetstream.AckAllPolicy
	w.begin()
	info := w.locate(s.do, "CREATE", object{"stream_name": s.name, "config": config})
	if !info.ok() {
		return nil
	}
	w.course.start = info.number("delivered.stream_seq")
	return w
}

func (w *worker) info() facts { return w.locate(w.settle, "INFO", nil) }

// ready returns how many new messages the consumer may deliver.
func (w *worker) ready() int {
	info := w.info()
	if limit := info.number("config.max_ack_pending"); limit > 0 {
		return min(info.number("num_pending"), limit-info.number("num_ack_pending"))
	}
	return info.number("num_pending")
}

func (w *worker) hold(c *client, got []*nats.Msg) {
	for _, m := range got {
		meta, err := m.Metadata()
		if err != nil {
			continue
		}
		w.course.delivered = max(w.course.delivered, int(meta.Sequence.Stream))
		w.course.isDeliveryVague = false
		if w.config.AckPolicy != jetstream.AckNonePolicy {
			if w.held[meta.Sequence.Stream] == nil {
				w.held[meta.Sequence.Stream] = map[*client]*nats.Msg{}
			}
			w.held[meta.Sequence.Stream][c] = m
		}
	}
}

func (w *worker) receive() {
	switch ready, batch := w.ready(), 1+w.IntN(5); {
	case w.config.DeliverSubject != "":
		w.listen(ready)
	case ready == 0 && (len(w.held) > 0 || w.oneIn(2)):
		w.pull(batch, object{"expires": 50 * time.Millisecond})
	case ready > 2 && w.oneIn(3):
		w.course.isLoose = true
		w.pull(3, object{"max_bytes": w.IntN(3)*jobBytes + jobBytes/2})
	case ready > 0 && (w.config.MaxAckPending > 0 || w.oneIn(2)):
		w.pull(min(batch, ready), object{"expires": time.Hour})
	default:
		w.pull(batch, object{"no_wait": true})
	}
}

func (w *worker) pull(batch int, body object) {
	body["batch"] = batch
	w.do("pull "+w.path+" "+text(body), func(c *client) facts {
		inbox := c.ask("CONSUMER.MSG.NEXT."+w.path, body)
		defer inbox.Unsubscribe()
		got, err := c.take(inbox, batch)
		if err == nil && c == w.theirs && w.course.isReplicated {
			got, err = c.takeOvertaken(inbox, got, batch)
		}
		w.hold(c, got)
		return received(got, err)
	})
}

func (w *worker) listen(count int) {
	if count == 0 {
		return
	}
	w.do("listen to "+w.path, func(c *client) facts {
		got, err := c.listen(w.path, w.config, count)
		w.hold(c, got)
		return received(got, err)
	})
}

func (w *worker) answer() {
	if len(w.held) == 0 {
		w.receive()
		return
	}
	ready, sequence := w.ready(), pick(w.story, slices.Sorted(maps.Keys(w.held))...)
	word := pick(w.story, "+ACK", "+ACK", "", "+TERM", "+TERM no use", "+WPI", "-NAK", "-NAK",
		`-NAK {"delay":3600000000000}`)
	if word == "-NAK" && w.config.AckPolicy == jetstream.AckAllPolicy {
		word = "+WPI" // the row "acknowledging all"
	}
	w.do(fmt.Sprintf("%s says %q to %d", w.path, word, sequence), func(c *client) facts {
		return c.request(&nats.Msg{Subject: w.held[sequence][c].Reply, Data: []byte(word)})
	})
	switch word {
	case "-NAK":
		if w.config.DeliverSubject != "" {
			w.listen(1 + ready)
		} else {
			w.pull(1, object{})
		}
	case "+ACK", "", "+TERM", "+TERM no use":
		w.course.isAckVague = false
		maps.DeleteFunc(w.held, func(other uint64, _ map[*client]*nats.Msg) bool {
			isCovered := other < sequence && w.config.AckPolicy == jetstream.AckAllPolicy
			return other == sequence || isCovered
		})
	}
}

func (w *worker) pause() {
	if w.round.nodes > 1 && w.jobs.config.Replicas == 1 {
		return // nats-server would announce the consumer's creation again
	}
	w.do(api("CONSUMER.PAUSE."+w.path, object{"pause_until": "2100-01-01T00:00:00Z"}))
	w.info()
	w.pull(1, object{"expires": 50 * time.Millisecond})
	w.do(api("CONSUMER.PAUSE."+w.path, nil))
}

func (w *worker) reset() {
	if w.jobs.config.Retention != jetstream.LimitsPolicy {
		return
	}
	before := w.course
	w.begin()
	w.course.start = 0
	if w.locate(w.do, "RESET", object{"seq": 1 + w.IntN(len(w.subjects)+1)}).ok() {
		clear(w.held)
	} else {
		w.course = before
	}
}

func (j *jobs) purge() {
	j.survey()
	j.do(api("STREAM.PURGE."+j.name, nil))
	for _, w := range j.hired() {
		clear(w.held)
		w.course.notePurge()
	}
}

func (w *worker) stepDown() {
	kind, name := "STREAM", w.name
	if w.oneIn(2) {
		kind, name = "CONSUMER", w.path
	}
	if w.do(api(kind+".LEADER.STEPDOWN."+name, nil)).ok() {
		w.noteNewLeader()
		hasty := &client{nc: w.theirs.nc, timeout: time.Second} // without a leader, it is silent
		Until(StartLimit, func() bool {
			return hasty.api(kind+".INFO."+name, nil).has("cluster.leader")
		})
	}
}
