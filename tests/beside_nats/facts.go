package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	. "railgun/tests/lib/judge"
)

// facts are all fields of an answer, by paths such as "config.subjects.0".
type facts map[string]string

type object = map[string]any

var began = time.Now()

func text(value any) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	Check(encoder.Encode(value))
	return strings.TrimSpace(out.String())
}

func parse(data []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return object{"not JSON": string(data)}
	}
	return value
}

// outcome turns the results of a call of nats.go into facts.
func outcome(value any, err error) facts {
	if refusal, is := errors.AsType[*jetstream.APIError](err); is {
		value = object{"error": refusal}
	} else if err != nil {
		value = object{"error": err.Error()}
	}
	f := facts{}
	f.add("", parse([]byte(text(value))))
	return f
}

func (f facts) add(path string, value any) {
	below := func(name any) string { return strings.TrimPrefix(fmt.Sprint(path, ".", name), ".") }
	switch value := value.(type) {
	case object:
		if len(value) == 0 {
			f[path] = "{}"
		}
		for name, member := range value {
			f.add(below(name), member)
		}
	case []any:
		if len(value) == 0 {
			f[path] = "[]"
		}
		for i, item := range value {
			f.add(below(i), item)
		}
	case string:
		if path == "message.hdrs" { // nats.go sends headers in any order
			headers, err := nats.DecodeHeadersMsg(Must(base64.StdEncoding.DecodeString(value)))
			f.add("message.headers", parse([]byte(text(Must(headers, err)))))
		} else if path == description {
			f[path] = value
		} else {
			f[path] = plain(value)
		}
	default:
		f[path] = text(value)
	}
}

// plain makes a string comparable. The sides cannot do anything at the same instant.
func plain(value string) string {
	at, err := time.Parse(time.RFC3339Nano, value)
	switch {
	case err == nil && at.After(began) && time.Until(at) < time.Second:
		return "(during the run)"
	case err == nil:
		return at.Format(time.RFC3339Nano)
	case value == "" || json.Valid([]byte(value)):
		return strconv.Quote(value)
	case len(value) > 200:
		return fmt.Sprintf("(%d bytes, %.8x)", len(value), sha256.Sum256([]byte(value)))
	}
	return value
}

func (f facts) has(member string) bool {
	for path := range f {
		if path == member || strings.HasPrefix(path, member+".") {
			return true
		}
	}
	return false
}

func (f facts) ok() bool { return !f.has("error") }

// number is 0 for an absent field.
func (f facts) number(path string) int {
	n, _ := strconv.Atoi(f[path])
	return n
}

func describe(m *nats.Msg) object {
	seen := object{"data": string(m.Data), "headers": m.Header}
	if !strings.HasPrefix(m.Subject, nats.InboxPrefix) {
		seen["subject"] = m.Subject
	}
	if meta, err := m.Metadata(); err == nil {
		seen["meta"] = meta
	}
	return seen
}
