package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
)

const startLimit = 2 * time.Minute

// A cluster is the servers of one side. Nodes count from 0.
type cluster interface {
	start()
	restart(nodes []int, kills bool)
	close()
	urls() []string
}

// A site is where a cluster runs. Each node has 200 ports, and the first one serves NATS.
type site struct {
	nodes, firstPort int
	folder, logs     string
}

func (s site) port(node int) int   { return s.firstPort + 200*node }
func (s site) dir(node int) string { return fmt.Sprint(s.folder, "/", node) }

func (s site) urls() (urls []string) {
	for node := range s.nodes {
		urls = append(urls, fmt.Sprint("nats://127.0.0.1:", s.port(node)))
	}
	return urls
}

// awaitLeaders waits until each node knows the leaders of all streams and consumers. If that
// never happens, the stories will tell.
func awaitLeaders(c cluster) {
	together(c.urls(), func(url string) {
		until(startLimit, func() bool {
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

// launch starts a server that ends with this program. Linux shares the processors among
// sessions, so the server gets its own.
func (s site) launch(node int, server *exec.Cmd) *exec.Cmd {
	path := fmt.Sprint(s.logs, "-", node, ".log")
	log := must(os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	server.Stdout, server.Stderr = log, log
	server.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM}
	check(server.Start())
	return server
}

func stop(server *exec.Cmd, signal syscall.Signal) {
	check(server.Process.Signal(signal))
	defer time.AfterFunc(startLimit, func() { _ = server.Process.Kill() }).Stop()
	_ = server.Wait() // it reports the signal
}
