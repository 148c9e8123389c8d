// Turns what a program sees into flat lists of texts that do not depend on the server or the run.

package main

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// facts has a text for each path, such as "c1.delivery0.Headers.x-death.0.count".
type facts map[string]string

type table = amqp.Table

var drawnName = regexp.MustCompile(`(amq\.gen-)[\w-]{22}|(amq\.rabbitmq\.reply-to\.)[^\s'"]+`)

func neutral(text string) string {
	text = strings.ReplaceAll(text, "vhost '"+rabbitVhost, "vhost '/")
	return drawnName.ReplaceAllString(text, "$1$2*")
}

func (f facts) ok() bool { return f["error"] == "" }

func (f facts) number(path string) int {
	number, _ := strconv.Atoi(f[path]) // what is absent counts as 0
	return number
}

func (f facts) put(path string, value any) facts {
	if inner, isFacts := value.(facts); isFacts {
		for key, text := range inner {
			f[path+"."+key] = text
		}
	} else {
		f[path] = neutral(fmt.Sprint(value))
	}
	return f
}

// putTyped is for the values of tables, whose types a program sees, too.
func (f facts) putTyped(path string, value any) facts {
	switch v := value.(type) {
	case object:
		return f.putTyped(path, table(v))
	case table:
		for key, item := range v {
			f.putTyped(path+"."+key, item)
		}
		return f.put(path, "table")
	case []any:
		for i, item := range v {
			f.putTyped(fmt.Sprint(path, ".", i), item)
		}
		return f.put(path, "array")
	case time.Time:
		if v.Unix() >= began.Unix()-1 && time.Until(v) < time.Second {
			return f.put(path, "a time of this run")
		}
	}
	return f.put(path, fmt.Sprintf("%T(%s)", value, short(fmt.Sprint(value))))
}

func short(text string) string {
	if len(text) <= 60 {
		return text
	}
	return fmt.Sprintf("%.12s... %d bytes, CRC %x", text, len(text),
		crc32.ChecksumIEEE([]byte(text)))
}

// fieldsOf describes a struct of the client, such as a delivery. Empty fields are left out.
func fieldsOf(message any) facts {
	f := facts{}
	for field, value := range reflect.ValueOf(message).Fields() {
		if value.IsZero() {
			continue
		}
		switch v := value.Interface().(type) {
		case amqp.Acknowledger:
		case table:
			f.putTyped(field.Name, v)
		case []byte:
			f.put(field.Name, short(string(v)))
		default:
			f.put(field.Name, v)
		}
	}
	return f
}

func describe(words ...any) string {
	for i, word := range words {
		switch v := word.(type) {
		case table:
			typed := facts{}.putTyped("", v)
			delete(typed, "")
			words[i] = typed
		case string:
			if i > 0 {
				words[i] = strconv.Quote(v)
			}
		}
	}
	return strings.TrimSpace(fmt.Sprintln(words...))
}
