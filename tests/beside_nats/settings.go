// The stories of settings: what is accepted, what may change, and what reads back.

package main

import (
	"maps"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// Each line has a setting and its values. @ is the story's name, and h follows a number of hours.
const streamValues = `description "" "plain" "é<\"\\>\n"
subjects ["@.>"] ["@.a.*","@.c"] ["@.c","@.c"] ["@.*","@.c"] ["@..c"]
retention "limits" "interest" "workqueue" "other"
max_consumers -1 0 5
max_msgs -2 -1 0 10
max_bytes -2 -1 0 100000
max_age -1 0 1000 1h 2h
max_msgs_per_subject -2 -1 0 1 5
max_msg_size -2 -1 0 1000
discard "old" "new"
discard_new_per_subject true false
num_replicas -1 1 7
no_ack true false
duplicate_window -1 0 1000 1h 2h
deny_delete true false
deny_purge true false
allow_rollup_hdrs true false
allow_direct true false
allow_msg_ttl true false
sealed true false false false
compression "none" "s2"
metadata {} {"a":"1","b":"2"} {"b":"2","a":"1"} {"a":""} null
placement null {} {"cluster":""} {"tags":[]}
consumer_limits {} {"max_ack_pending":5} {"inactive_threshold":1h}
sources [] null
first_seq 0
allow_atomic false
persist_mode "default"`

const consumerValues = `description "" "plain" "é<\"\\>\n"
deliver_policy "all" "last" "new" "by_start_sequence" "by_start_time" "last_per_subject"
opt_start_seq 0 2
ack_policy "none" "all" "explicit"
ack_wait -1 0 1h 2h
max_deliver -2 -1 0 1 5
backoff [] [1h] [1h,2h]
filter_subject "" "@.c" "@.a.*" "elsewhere" "@..c"
filter_subjects [] ["@.c"] ["@.c","@.a.*"] ["@.a.x","@.a.*"] ["@.c",""]
max_waiting -1 0 5
max_ack_pending -1 0 5 50000
headers_only true false
max_batch -1 0 5
max_expires 0 1000 1h
max_bytes 0 1000
inactive_threshold 0 1h
num_replicas 0 5
mem_storage false
deliver_subject "" "to.@" "to.other.@" "to.*" "@.c"
deliver_group "" "workers"
flow_control true false
idle_heartbeat 0 1000 1h
metadata {} {"a":"1","b":"2"} {"b":"2","a":"1"} null
pause_until null "2100-01-01T00:00:00Z" "2001-01-01T00:00:00Z"
priority_groups []
sample_freq "" "50%" "half"
replay_policy "instant" "original"
rate_limit_bps 0 8000`

// vary returns a copy with one drawn setting, so that a refusal has only one cause.
func (s *story) vary(config object, values string) (changed object, what string) {
	words := strings.Fields(pick(s, strings.Split(values, "\n")...))
	spell := strings.NewReplacer("@", s.name, "1h", "3600000000000", "2h", "7200000000000")
	value := spell.Replace(pick(s, words[1:]...))
	changed = maps.Clone(config)
	changed[words[0]] = rawJSON(value)
	return changed, words[0] + "=" + value
}

// rawJSON keeps the order of members.
type rawJSON string

func (r rawJSON) MarshalJSON() ([]byte, error) { return []byte(r), nil }

// asSent returns the members that nats.go sends for a configuration.
func asSent(config any) object { return parse([]byte(text(config))).(object) }

func (s *story) streamConfig() jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: s.name, Subjects: []string{s.name + ".>"},
		Replicas: s.replicas()}
}

// configure says whether both sides have taken a configuration. If only one has, and a rule accepts
// that, the deletion makes them equal again.
func (s *story) configure(what string, work operation, exists bool, deletion string) bool {
	if !exists {
		what += whileAbsent
	}
	s.do(what, work)
	e := s.history[len(s.history)-1]
	if e.ours.ok() != e.theirs.ok() {
		s.ours.api(deletion, nil)
		s.theirs.api(deletion, nil)
	}
	return e.ours.ok() && e.theirs.ok()
}

func streamSettings(s *story) {
	config := asSent(s.streamConfig())
	exists := false
	info := func() { exists = s.read(api("STREAM.INFO."+s.name, nil)).ok() }
	send := func(verb string) {
		changed, what := s.vary(config, streamValues)
		if verb == "CREATE" && !strings.HasPrefix(what, "sealed=") {
			delete(changed, "sealed") // it would be a second cause
		}
		if verb == "UPDATE" && s.round.nodes > 1 {
			delete(changed, "placement") // even for an empty one, nats-server would move the stream
		}
		request, work := api("STREAM."+verb+"."+s.name, changed)
		if s.configure(what+": "+request, work, exists, "STREAM.DELETE."+s.name) {
			config = changed
		}
		info()
	}
	create, update := func() { send("CREATE") }, func() { send("UPDATE") }
	replace := func() {
		s.do(api("STREAM.DELETE."+s.name, nil))
		info()
		for _, name := range []string{"sealed", "sources", "placement"} {
			delete(config, name)
		}
		create()
	}
	list := func() {
		s.read(api(pick(s, "STREAM.NAMES", "STREAM.LIST"), object{"subject": s.filter()}))
	}
	rival := func() {
		name := s.name + "-rival"
		s.do(api("STREAM.CREATE."+name, object{"name": name, "subjects": []string{s.filter()}}))
		s.do(api("STREAM.DELETE."+name, nil))
	}
	s.wander(info, create, update, update, update, replace, replace, list, rival)
	s.read("INFO", func(c *client) facts {
		account := c.api("INFO", nil)
		for _, total := range strings.Fields(
			"storage reserved_storage reserved_memory streams consumers api.total api.errors") {
			if account.has(total) {
				account[total] = "(of all stories)"
			}
		}
		delete(account, "api.inflight")
		return account
	})
}

func consumerSettings(s *story) {
	s.do(api("STREAM.CREATE."+s.name, s.streamConfig()))
	config, name := asSent(jetstream.ConsumerConfig{Durable: "durable"}), s.name+".durable"
	exists := false
	info := func() { exists = s.read(api("CONSUMER.INFO."+name, nil)).ok() }
	send := func() {
		changed, what := s.vary(config, consumerValues)
		request, work := api("CONSUMER.CREATE."+name, object{"stream_name": s.name,
			"config": changed, "action": pick(s, "", "", "create", "update")})
		if s.configure(what+": "+request, work, exists, "CONSUMER.DELETE."+name) {
			config = changed
		}
		info()
	}
	replace := func() {
		s.do(api("CONSUMER.DELETE."+name, nil))
		info()
		send()
	}
	list := func() {
		s.read(api(pick(s, "CONSUMER.NAMES.", "CONSUMER.LIST.", "STREAM.INFO.")+s.name, nil))
	}
	absent := func() {
		verb := pick(s, "INFO.", "DELETE.", "PAUSE.")
		s.read(api("CONSUMER."+verb+pick(s, s.name, "absent")+".absent", nil))
	}
	s.afterRestart = func() { // nats-server answers its first update with the old settings
		s.theirs.api("CONSUMER.CREATE."+name,
			object{"stream_name": s.name, "config": config, "action": "update"})
	}
	s.wander(info, send, send, send, replace, replace, replace, list, absent)
}
