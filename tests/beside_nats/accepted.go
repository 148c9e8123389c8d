package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	. "railgun/tests/lib/judge"
)

const (
	description = "error.description"
	whileAbsent = ", while it is absent"
	noTime      = "0001-01-01T00:00:00Z"
)

// A rule says whether the sides may differ in a field of their answers.
type rule func(e event, path string) bool

// fields is for the paths that end with the pattern. An absent field has the value "".
func fields(pattern string, allows func(ours, theirs string) bool) rule {
	paths := regexp.MustCompile(`(^|\.)(` + pattern + `)$`)
	return func(e event, path string) bool {
		return paths.MatchString(path) && allows(e.ours[path], e.theirs[path])
	}
}

func anyValue(_, _ string) bool         { return true }
func bothHave(ours, theirs string) bool { return ours != "" && theirs != "" }
func onlyTheirs(ours, _ string) bool    { return ours == "" }

func isEmptyExtra(ours, theirs string) bool {
	return theirs == "" && slices.Contains([]string{"0", "false", `""`, "{}", "[]"}, ours) ||
		theirs == "null" && ours == "[]"
}

func oursIs(value string) func(_, _ string) bool {
	return func(ours, _ string) bool { return ours == value }
}

func pair(a, b string) func(_, _ string) bool {
	return func(ours, theirs string) bool { return ours == a && theirs == b }
}

func isPaddingOfError(e event, path string) bool {
	return !e.ours.ok() && e.ours[path] == "" &&
		slices.Contains([]string{"0", "false", "null", noTime}, e.theirs[path])
}

var (
	// Programs compare the whole descriptions of these errors.
	withoutHint = []int{10013, 10014, 10026, 10037, 10058, 10059, 10060, 10070, 10071, 10077,
		10109, 10110, 10148, 10149, 10165, 10166}
	wordsOfGo = regexp.MustCompile(`^(invalid JSON|failed to parse [a-z ]*): .*`)
)

func hasTheirWords(e event, path string) bool {
	return path == description && !slices.Contains(withoutHint, e.ours.number("error.err_code")) &&
		strings.HasPrefix(e.ours[path], wordsOfGo.ReplaceAllString(e.theirs[path], "$1")+": ")
}

var isOffline = fields(`replicas\.\d\.offline`, anyValue)

var emptySetting = regexp.MustCompile(`^sources=|:\[\]|placement|pause_until`)

func isEqualByMeaning(e event, _ string) bool {
	code := e.theirs.number("error.err_code")
	return e.ours.ok() && (code == 10058 || code == 10148) && emptySetting.MatchString(e.what)
}

func isLess(ours, theirs string) bool {
	return bothHave(ours, theirs) && Must(strconv.Atoi(ours)) < Must(strconv.Atoi(theirs))
}

// theyRefuse accepts that Railgun takes a setting if nats-server's error has one of these texts.
// The request must then succeed, unless it conflicts with what exists, or has a second mistake
// with the same code.
func theyRefuse(patterns ...string) rule {
	texts := regexp.MustCompile(strings.Join(patterns, "|"))
	return func(e event, path string) bool {
		return texts.MatchString(e.theirs[description]) &&
			(e.ours.ok() && e.ours.has("config") || path == description ||
				e.ours["error.err_code"] == conflictOf(e.what))
	}
}

var fixedSetting = regexp.MustCompile(`^(deliver_policy|ack_policy|deliver_subject)=`)

// conflictOf returns the code that a request would also get if its changed setting were valid.
func conflictOf(what string) string {
	switch {
	case strings.HasSuffix(what, whileAbsent):
	case strings.Contains(what, "STREAM.CREATE"):
		return "10058"
	case strings.Contains(what, `"action":"create"`):
		return "10148"
	case fixedSetting.MatchString(what):
		return "10012"
	}
	return "none"
}

// during limits a rule to the operations whose description has this text.
func during(text string, allows rule) rule {
	return func(e event, path string) bool {
		return strings.Contains(e.what, text) && allows(e, path)
	}
}

// codes accepts another error code, and the status that belongs to it.
func codes(ours int, theirs ...int) rule {
	return func(e event, path string) bool {
		return strings.HasPrefix(path, "error.") && e.ours.number("error.err_code") == ours &&
			slices.Contains(theirs, e.theirs.number("error.err_code"))
	}
}

// The stream or consumer is absent, and nats-server refuses the settings first.
func isInvalidUpdate(e event, path string) bool {
	theirs := e.theirs.number("error.err_code")
	return theirs != 0 && theirs != 10059 && theirs != 10149 &&
		(during("STREAM.UPDATE", codes(10059, theirs))(e, path) ||
			during(`"action":"update"`, codes(10149, theirs))(e, path))
}

// nats-server may answer a change before it has moved the replicas, or knows their leader.
func isRegrouping(e event, path string) bool {
	return strings.HasPrefix(path, "cluster.") && e.theirs.has("cluster") &&
		(e.theirs.has("cluster.desired") || !e.theirs.has("cluster.leader"))
}

func weRefuse(pattern string) rule {
	texts := regexp.MustCompile(pattern)
	return func(e event, _ string) bool {
		return e.theirs.ok() && texts.MatchString(e.ours[description])
	}
}

// The rows of the manual's table that the stories meet. manual.go has those that they avoid.
var accepted = map[string][]rule{
	"hints": {hasTheirWords},
	"names": {
		fields(`id|nuid|pause_remaining`, bothHave),
		fields(`cluster\.(name|leader|replicas\.\d\.(name|peer|active))`, bothHave),
		fields(`replicas\.\d\.(current|lag)`, anyValue),
		// On a busy machine, a replica may be silent for a while. These requests cannot wait.
		during(".CREATE.", isOffline), during(".UPDATE.", isOffline), during(".RESET.", isOffline),
	},
	"internal fields": {
		fields(`metadata\._nats\..*|raft_group|leader_since|(system|traffic)_account`, onlyTheirs),
		during(".UPDATE.", isRegrouping), during(".CREATE.", isRegrouping),
	},
	"empty fields": {fields(`.*`, isEmptyExtra), isPaddingOfError,
		fields(`placement`, pair("", "{}"))},
	"deleted keys":   {fields(`Nats-Expected-Last-Subject-Sequence\.0`, oursIs(`"0"`))},
	"purges":         {fields(`state\.first_seq`, pair("0", "1"))},
	"equal settings": {isEqualByMeaning},
	"sizes":          {fields(`state\.bytes`, isLess)},
	"fewer refusals": {theyRefuse(
		"duplicates window", "max age (can not be negative|needs to be)", "duplicate subjects",
		"overlaps with", "(heart beats|flow control|max waiting) can not be updated",
		"requires a push", "heartbeat needs to be", "flow control also needs heartbeats",
		"can not set max waiting", "requires ack policy for max ack pending", "BackOff",
		"replica count exceeds", "max request expires", "optional filter subject is not set",
		"forms a cycle", "ack wait needs to be", "length of backoff values"),
		during("num_replicas=5: CONSUMER", theyRefuse("non-clustered")),
		during(`"sealed":true`, // sealing overrides these settings before they are checked
			theyRefuse("can not cancel deny", "roll-ups require", "requires discard new policy"))},
	"error codes": {during("MSG.DELETE", codes(10057, 10043)),
		during("Nats-TTL:[soon]", codes(10166, 10165)),
		during("Nats-TTL:[1ms]", codes(10166, 10165)),
		during(whileAbsent, isInvalidUpdate)},
	"positions":     {isSamePlace},
	"last activity": {isVagueTime},
	"missing features": {fields(`api\.level`, pair("4", "5")),
		weRefuse("this change of retention|of a sealed")},
}

func isAccepted(e event, path string) bool {
	for _, rules := range accepted {
		if slices.ContainsFunc(rules, func(allows rule) bool { return allows(e, path) }) {
			return true
		}
	}
	return false
}

func differences(e event) (lines []string) {
	all := maps.Clone(e.ours)
	maps.Copy(all, e.theirs)
	if e.ours.ok() != e.theirs.ok() { // the other fields would only hide the cause
		maps.DeleteFunc(all, func(path, _ string) bool { return !strings.HasPrefix(path, "error") })
	}
	for path := range all {
		if a, b := e.ours[path], e.theirs[path]; a != b && !isAccepted(e, path) {
			lines = append(lines,
				fmt.Sprintf("%s: Railgun %s, NATS %s", path, cmp.Or(a, "-"), cmp.Or(b, "-")))
		}
	}
	slices.Sort(lines)
	return lines
}
