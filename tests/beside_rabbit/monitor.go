// The routes of the management API that autoscalers and probes read.

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	. "railgun/tests/lib/judge"
)

func askMonitor(amqpPort int, method, route string, body ...string) (status int, answer any) {
	address := fmt.Sprintf("http://guest:guest@127.0.0.1:%d/api/%s", amqpPort+10000, route)
	request := Must(http.NewRequest(method, address, strings.NewReader(strings.Join(body, ""))))
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := (&http.Client{Timeout: StartLimit}).Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_ = json.NewDecoder(response.Body).Decode(&answer) // some answers are empty
	return response.StatusCode, answer
}

// readFields keeps the fields that Railgun promises, and in lists only the story's own queues.
func (s *story) readFields(answer any) facts {
	f := facts{}
	switch v := answer.(type) {
	case []any:
		for _, item := range v {
			if queue := s.readFields(item); strings.Contains(queue["name"], s.name) {
				f.put(queue["name"], queue)
			}
		}
	case map[string]any:
		for name := range strings.FieldsSeq(`name consumers messages messages_ready
			messages_unacknowledged page_count status error reason`) {
			if value, found := v[name]; found {
				f.put(name, value)
			}
		}
		f.put("items", s.readFields(v["items"]))
	}
	return f
}

func monitorStory(s *story) {
	c, port := s.connect().channelWith("confirm"), s.port()
	queue := s.queue(pick(s, ".jobs", " a/b", ".Größe+%"), nil)
	idle := s.queue(queue[len(s.name):]+"2", nil)
	read := func(route string) facts {
		route = strings.Replace(route, "VHOST", url.PathEscape(s.round.vhost), 1)
		status, answer := askMonitor(port, "GET", route)
		return s.readFields(answer).put("code", status)
	}
	// RabbitMQ shows old numbers for a while, and a route may have its own cache.
	isCurrent := func(f facts) bool {
		for path, name := range f {
			at, isName := strings.CutSuffix(path, "name")
			counts := fmt.Sprint(f[at+"messages_ready"], " ", f[at+"messages_unacknowledged"], " ",
				f[at+"consumers"])
			if isName && (name == idle && counts != "0 0 0" ||
				name == queue && counts != fmt.Sprint(s.ready(0), len(c.held), len(c.consumers))) {
				return false
			}
		}
		return f.number("code") != http.StatusServiceUnavailable
	}
	compare := func(route string) {
		var f facts
		Until(patience, func() bool {
			time.Sleep(100 * time.Millisecond)
			f = read(route)
			return isCurrent(f)
		})
		s.see("GET "+route, f)
	}
	c.qos(2, false)
	s.wander(1, func() {
		c.fill(queue, 1+s.IntN(4))
		s.settle()
		pick(s, c.cancel, func() { c.get(queue, s.oneIn(2)) }, func() {
			c.cancel()
			c.consume(queue, flags{}, nil)
		})()
		s.settle()
		compare("queues/VHOST/" + url.PathEscape(queue))
		compare("queues/VHOST" + pick(s, "", "/missing", "?page=1&page_size=100&name="+s.name,
			fmt.Sprintf("?page=%d&page_size=1&use_regex=true&name=%%5E%s.%%2B",
				1+s.IntN(2), s.name)))
		compare("health/checks/" + pick(s, "alarms", "local-alarms", "virtual-hosts",
			"ready-to-serve-clients"))
	})
}
