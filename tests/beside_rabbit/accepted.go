// Compares two lists of facts, but for the differences that the manual's table accepts.

package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	. "railgun/tests/lib/judge"
)

const manual = "docs/reference/amqp-differences.md"

// The rules for the rows that any story may meet. The other rows have scenes.
var accepted = map[string]func(s *story, path string, ours, theirs facts) bool{
	"texts": func(_ *story, path string, ours, theirs facts) bool {
		if strings.HasSuffix(path, "xpiration") {
			return strings.Replace(ours[path], paddedTime, paddedTime[1:], 1) == theirs[path]
		}
		return strings.HasSuffix(path, "error") && strings.HasPrefix(ours[path], theirs[path]+": ")
	},
	"quorum queues": func(s *story, path string, ours, theirs facts) bool {
		if strings.HasSuffix(theirs["error"], "received 'quorum' but current is 'classic'") {
			return ours.ok() && !strings.Contains(s.history[len(s.history)-1].what, "x-queue-type")
		}
		return strings.HasPrefix(s.name, "quorum") && path == "queue0.consumers" &&
			ours.number(path) == len(s.channels[len(s.channels)-1].consumers) &&
			theirs.number(path) > ours.number(path)
	},
	"direct reply-to": func(_ *story, _ string, ours, theirs facts) bool {
		return strings.HasPrefix(theirs["error"], "404 NOT_FOUND - no queue '"+replyQueue+".") &&
			ours["consumers"] == "1"
	},
	"after a crash": func(s *story, path string, ours, _ facts) bool {
		at, isFlag := strings.CutSuffix(path, "Redelivered")
		return isFlag && ours[path] == "true" && s.isPastFault &&
			strings.HasSuffix(s.round.fault, "logd") &&
			ours.number(at+"Body") <= s.publishedBeforeFault
	},
}

func (s *story) compare(ours, theirs facts) (differences []string) {
	all := maps.Clone(ours)
	maps.Copy(all, theirs)
	for path := range all {
		isFine := ours[path] == theirs[path]
		for _, rule := range accepted {
			isFine = isFine || s.round.isRailgun && rule(s, path, ours, theirs)
		}
		if !isFine {
			differences = append(differences,
				fmt.Sprintf("%s: %q, but on RabbitMQ %q", path, ours[path], theirs[path]))
		}
	}
	slices.Sort(differences)
	return differences
}

func checkManual() {
	var rows []string
	page, _, _ := strings.Cut(string(Must(os.ReadFile(manual))), "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\| (\w.*?) \|`).FindAllStringSubmatch(page, -1) {
		rows = append(rows, row[1])
	}
	known := slices.Collect(maps.Keys(accepted))
	for _, scene := range scenes {
		known = append(known, scene.row)
	}
	slices.Sort(rows)
	slices.Sort(known)
	if known = slices.Compact(known); !slices.Equal(rows, known) {
		panic(fmt.Sprintf("%s has the rows %q, but rules and scenes have %q", manual, rows, known))
	}
}
