// How far a consumer's `delivered` and `ack_floor` may differ.

package main

import (
	"slices"
	"strings"
)

// A course is what a story knows about a consumer's way through its stream.
type course struct {
	// The messages that match its filter, without those that were removed before it got them.
	own       []int
	start     int // `delivered` at its creation
	last      int // of the stream
	delivered int // the highest one that it got
	// Whether the sides may pass the other messages at different moments.
	isLoose      bool
	isReplicated bool
	// Whether last_active may have been lost, or set by a purge.
	isDeliveryVague, isAckVague bool
}

// isSamePlace says whether two positions have the same own messages behind them.
func isSamePlace(e event, path string) bool {
	c, ours, theirs := e.course, e.ours.number(path), e.theirs.number(path)
	if path != "delivered.stream_seq" && path != "ack_floor.stream_seq" {
		return false
	}
	if c.isReplicated && path == "ack_floor.stream_seq" && theirs == 0 {
		theirs = c.start
		if strings.HasPrefix(e.what, "CONSUMER.CREATE") {
			theirs = e.theirs.number("delivered.stream_seq")
		}
	}
	isBetween := func(sequence int) bool { return (sequence <= ours) != (sequence <= theirs) }
	return c.isLoose && e.ours.has(path) && ours <= c.last && !slices.ContainsFunc(c.own, isBetween)
}

func isVagueTime(e event, path string) bool {
	if e.course.isReplicated && strings.HasSuffix(path, ".last_active") && !e.ours.has(path) {
		return true // Railgun also changes leaders to balance them
	}
	return path == "delivered.last_active" && e.course.isDeliveryVague ||
		path == "ack_floor.last_active" && e.course.isAckVague
}

func (w *worker) wants(subject string) bool { return matches(subject, w.config.FilterSubjects...) }

// begin notes the messages that a new or reset consumer finds in its stream.
func (w *worker) begin() {
	info := w.settle(api("STREAM.INFO."+w.name, object{"deleted_details": w.subjects != nil}))
	isDeleted := map[int]bool{}
	for path := range info {
		if strings.HasPrefix(path, "state.deleted.") {
			isDeleted[info.number(path)] = true
		}
	}
	w.course.own, w.course.delivered, w.course.last = nil, 0, len(w.subjects)
	for sequence := max(1, info.number("state.first_seq")); sequence <= w.course.last; sequence++ {
		if !isDeleted[sequence] && w.wants(w.subjects[sequence-1]) {
			w.course.own = append(w.course.own, sequence)
		}
	}
	w.course.isLoose = w.course.isLoose || info.number("state.messages") < w.course.last
}

func (c *course) notePublish(isOwn bool) {
	c.last++
	if isOwn {
		c.own = append(c.own, c.last)
	}
}

func (c *course) notePurge() {
	got, _ := slices.BinarySearch(c.own, c.delivered+1)
	c.own, c.isLoose, c.isAckVague = slices.Clone(c.own[:got]), true, true
}

// locate compares an answer that has the consumer's positions.
func (w *worker) locate(compare func(string, operation) facts, verb string, body any) facts {
	w.asked = w.course
	defer func() { w.asked = course{} }()
	return compare(api("CONSUMER."+verb+"."+w.path, body))
}
