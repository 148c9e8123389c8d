// Requests to the management API, and which fields of their answers are compared.

package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	. "railgun/tests/lib/judge"
)

type object = map[string]any

// The fields that scripts read. Rates, statistics and the words of an error are not among them.
const scriptFields = `name type durable auto_delete exclusive internal arguments policy
	source destination destination_type routing_key properties_key pattern apply-to definition
	priority routed exchange message_count properties payload payload_bytes
	payload_encoding`

var leadingNumber = regexp.MustCompile(`^\d*`)

// An api sends requests to one node. In a route, VHOST stands for its vhost.
type api struct {
	*story
	amqpPort int
	vhost    string
}

// route joins a start with names, which it escapes.
func route(start string, names ...string) string {
	for _, name := range names {
		start += "/" + url.PathEscape(name)
	}
	return start
}

// request first waits for the node's readiness. While a daemon starts, the API answers with 503.
func (a api) request(method, route string, body any) (status int, answer any) {
	Until(patience, func() bool {
		status, _ := askMonitor(a.amqpPort, "GET", "health/checks/ready-to-serve-clients")
		return status == http.StatusOK
	})
	route = strings.Replace(route, "VHOST", url.PathEscape(a.vhost), 1)
	if body == nil {
		return askMonitor(a.amqpPort, method, route)
	}
	return askMonitor(a.amqpPort, method, route, string(Must(json.Marshal(body))))
}

// call compares the status and the fields of an answer, and returns this server's answer.
func (a api) call(method, route string, body any) any {
	status, answer := a.request(method, route, body)
	what := method + " " + route
	if body != nil {
		what += " " + string(Must(json.Marshal(body)))
	}
	a.see(what, readAnswer(answer, method != "GET").put("status", status))
	return answer
}

// readAnswer describes an object, a list of objects, or definitions.
func readAnswer(answer any, hasOrder bool) facts {
	f := facts{}
	switch v := answer.(type) {
	case []any:
		for i, item := range v {
			if fields := readAnswer(item, hasOrder); hasOrder {
				f.put(fmt.Sprint(i), fields)
			} else {
				f.put(fmt.Sprint(fields), "listed")
			}
		}
		f.put("count", len(v))
	case object:
		if none, isList := v["properties"].([]any); isList && len(none) == 0 {
			v["properties"] = object{} // RabbitMQ writes an empty object as a list
		}
		if v["name"] == "" {
			delete(v, "policy") // it has no effect on the default exchange
		}
		for name := range strings.FieldsSeq(scriptFields) {
			if value := v[name]; value != nil {
				f.putTyped(name, value)
			}
		}
		if payload, isMessage := v["payload"].(string); isMessage { // as accepted.go needs it
			if v["payload_encoding"] == "base64" {
				payload = string(Must(base64.StdEncoding.DecodeString(payload)))
			}
			f.put("Body", leadingNumber.FindString(payload)).put("Redelivered", v["redelivered"])
		}
		if arguments, _ := v["arguments"].(object); len(arguments) > 0 {
			delete(f, "properties_key") // it has a hash, which only its own server understands
		}
		for list := range strings.FieldsSeq("queues exchanges bindings policies") {
			f.put(list, readAnswer(v[list], false))
		}
	}
	return f
}
