package main

import (
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	. "railgun/tests/lib/judge"
)

// A cluster is the servers of one side. Nodes count from 0.
type cluster interface {
	Start()
	Restart(nodes []int, kills bool)
	Close()
	URLs() []string
}

// awaitLeaders waits until each node knows the leaders of all streams and consumers. If that
// never happens, the stories will tell.
func awaitLeaders(c cluster) {
	Together(c.URLs(), func(url string) {
		Until(StartLimit, func() bool {
			nc, err := nats.Connect(url)
			if err != nil {
				return false
			}
			defer nc.Close()
			return (&client{nc: nc, timeout: time.Second}).seesLeaders()
		})
	})
}

func (c *client) seesLeaders() bool {
	isLed := func(subject string) bool {
		info := c.api(subject, nil)
		return info.ok() && (!info.has("cluster") || info["cluster.leader"] != "")
	}
	all := func(subject, list string, holds func(name string) bool) bool {
		answer := c.api(subject, nil)
		for path, name := range answer {
			if strings.HasPrefix(path, list+".") && !holds(name) {
				return false
			}
		}
		return answer.ok()
	}
	return all("STREAM.NAMES", "streams", func(stream string) bool {
		return isLed("STREAM.INFO."+stream) &&
			all("CONSUMER.NAMES."+stream, "consumers", func(name string) bool {
				return !strings.HasPrefix(name, "durable") && !strings.HasPrefix(name, "member") ||
					isLed("CONSUMER.INFO."+stream+"."+name)
			})
	})
}
