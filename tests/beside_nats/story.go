package main

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	. "railgun/tests/lib/judge"
)

const (
	stepsOfAHalf = 40
	stillWriting = 10164 // nats-server checks no sequence while it finishes the previous write
)

type operation func(*client) facts

// A story draws operations on one stream or bucket, which has the story's name. It ends at its
// first difference.
type story struct {
	*rand.Rand
	round        *round
	name         string
	ours, theirs *client
	steps        int // of a half
	hasRestarted bool
	afterRestart func()
	asked        course // of the consumer that the current operation describes
	history      []event
	differences  []string
}

type event struct {
	what         string
	ours, theirs facts
	course       course
}

func newStory(r *round, name string) *story {
	salt := crc32.ChecksumIEEE(fmt.Append(nil, name, r.nodes))
	return &story{Rand: rand.New(rand.NewPCG(uint64(seed), uint64(salt))), round: r, name: name,
		ours: &client{}, theirs: &client{}, steps: stepsOfAHalf, afterRestart: func() {}}
}

func (s *story) String() string {
	return fmt.Sprintf("make beside-nats SEED=%d NODES=%d STORY=%s", seed, s.round.nodes, s.name)
}

func pick[T any](s *story, choices ...T) T { return choices[s.IntN(len(choices))] }

func (s *story) oneIn(n int) bool { return s.IntN(n) == 0 }
func (s *story) replicas() int    { return pick(s, 1, s.round.nodes, s.round.nodes) }
func (s *story) subject() string  { return pick(s, s.subjectsOf("")...) }

func (s *story) subjectsOf(filter string) (subjects []string) {
	for _, end := range []string{".a.x", ".a.y", ".b.x", ".c"} {
		if matches(s.name+end, filter) {
			subjects = append(subjects, s.name+end)
		}
	}
	return subjects
}

func matches(subject string, filters ...string) bool {
	pattern := strings.NewReplacer(".", `\.`, "*", `\w+`, ">", ".+").
		Replace(strings.Join(filters, "|"))
	return pattern == "" || regexp.MustCompile("^("+pattern+")$").MatchString(subject)
}

func (s *story) filter() string {
	return pick(s, s.subject(), s.name+pick(s, ".a.*", ".*.x", ".b.>", ".>", ".none"))
}

func (s *story) play() {
	defer func() {
		s.disconnect()
		if !s.hasRestarted {
			s.round.halfway.Done()
		}
	}()
	s.connect()
	plots[strings.TrimRight(s.name, "0123456789")](s)
}

func (s *story) connect() {
	node := s.IntN(s.round.nodes)
	s.ours.connect(s.round.ours.URLs()[node], s.name)
	s.theirs.connect(s.round.theirs.URLs()[node], s.name)
}

func (s *story) disconnect() {
	s.ours.close()
	s.theirs.close()
}

// wander draws steps before and after the restart. The survey runs around each half.
func (s *story) wander(survey func(), steps ...func()) {
	half := func() {
		survey()
		for range s.steps {
			pick(s, steps...)()
		}
		survey()
	}
	half()
	s.disconnect()
	s.hasRestarted = true
	s.round.halfway.Done()
	<-s.round.restarted
	s.history = append(s.history, event{what: "restart"})
	s.connect()
	s.afterRestart()
	half()
}

// do runs an operation once on each side. Like read and settle, it returns nats-server's answer.
func (s *story) do(what string, work operation) facts { return s.compare(what, work) }

// read asks nats-server again until it agrees, because its followers answer with old data.
func (s *story) read(what string, work operation) facts { return s.compare(what, work, s.theirs) }

// settle asks both sides again until they agree. It is for what happens in the background.
func (s *story) settle(what string, work operation) facts {
	return s.compare(what, work, s.ours, s.theirs)
}

// api gives the arguments for do, read and settle.
func api(subject string, body any) (string, operation) {
	return subject + " " + text(body), func(c *client) facts { return c.api(subject, body) }
}

// only and without choose among the fields of a successful answer.
func only(paths string, work operation) operation    { return sift(paths, true, work) }
func without(paths string, work operation) operation { return sift(paths, false, work) }

func sift(paths string, keeps bool, work operation) operation {
	pattern := regexp.MustCompile("^(" + paths + ")$")
	return func(c *client) facts {
		f := work(c)
		if f.ok() {
			maps.DeleteFunc(f, func(path, _ string) bool {
				return pattern.MatchString(path) != keeps
			})
		}
		return f
	}
}

func (s *story) compare(what string, work operation, again ...*client) facts {
	start, asked, answers := time.Now(), []*client{s.ours, s.theirs}, map[*client]facts{}
	Until(patience, func() bool {
		for _, c := range asked {
			answers[c] = c.run(work)
		}
		asked = again
		s.differences = differences(event{what, answers[s.ours], answers[s.theirs], s.asked})
		if again != nil && slices.ContainsFunc(s.differences, isAboutReplicas) {
			asked = []*client{s.ours, s.theirs} // they change in the background
		}
		if answers[s.theirs].number("error.err_code") == stillWriting {
			asked = []*client{s.theirs}
		}
		return s.differences == nil || asked == nil
	})
	compared.Add(1)
	s.history = append(s.history, event{what, answers[s.ours], answers[s.theirs], s.asked})
	if os.Getenv("TRACE") != "" {
		fmt.Printf("%s, %d ms: %s\n    %v\n", s.name, time.Since(start).Milliseconds(), what,
			answers[s.theirs])
	}
	if s.differences != nil {
		runtime.Goexit()
	}
	return answers[s.theirs]
}

func isAboutReplicas(line string) bool { return strings.Contains(line, "cluster.replicas.") }

// acquits says whether nats-server has now given the answer for which Railgun's earlier play ended.
func (s *story) acquits(earlier *story) bool {
	last := len(earlier.history) - 1
	if last >= len(s.history) {
		return false
	}
	then, now := earlier.history[last], s.history[last]
	then.theirs = now.theirs
	return then.what == now.what && differences(then) == nil
}

func (s *story) report() {
	var all []byte
	for _, e := range s.history {
		all = fmt.Appendf(all, "%s\n    Railgun %v\n    NATS    %v\n", e.what, e.ours, e.theirs)
	}
	Check(os.WriteFile(fmt.Sprintf("%s/%s-on-%d.txt", logs, s.name, s.round.nodes), all, 0o600))
	fmt.Printf("DIFFERENT: %s\n  %.500s\n    %s\n", s, s.history[len(s.history)-1].what,
		strings.Join(s.differences[:min(len(s.differences), 12)], "\n    "))
}

// checkAdvisories compares those since the last check. Only those of one subject have an order.
func (s *story) checkAdvisories() {
	seen := map[*client]map[string][]any{s.ours: {}, s.theirs: {}}
	s.settle("advisories", func(c *client) facts {
		for _, m := range c.news() {
			kind := strings.TrimPrefix(m.Subject, "$JS.EVENT.ADVISORY.")
			if strings.HasPrefix(kind, "STREAM") || strings.Contains(kind, ".durable") {
				seen[c][kind] = append(seen[c][kind], parse(m.Data))
			}
		}
		return outcome(seen[c], nil)
	})
}
