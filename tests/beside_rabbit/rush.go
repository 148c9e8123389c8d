// Stories in which many clients do the same at once, on one node. Railgun's limits are so low that
// most of them have to wait (see frontdSettings). None may be turned away.

package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	. "railgun/tests/lib/judge"
)

// Where the logins come from. Without a network of its own, run.sh leaves it empty. They then come
// from loopback, and Railgun lets none of them wait.
var proxyAddress = net.ParseIP(os.Getenv("PROXY_ADDRESS"))

// sendSlowly sends the held frames in the background. It pauses before their last byte, so the
// messages of several sockets are incomplete at the same time. Later writes wait for it.
func (k *socket) sendSlowly() {
	k.writing.Lock()
	go func() {
		defer k.writing.Unlock()
		for part := range slices.Chunk(k.held, max(len(k.held)-1, 1)) {
			time.Sleep(100 * time.Millisecond)
			_, _ = k.Conn.Write(part) // the next request shows an error
		}
		k.held = nil
	}()
}

func uploadStory(s *story) {
	queue, port := s.queue("", nil), s.port()
	var uploaders []*channel
	for range 8 {
		c := s.connectWith(port, amqp.Config{Vhost: s.round.vhost})
		uploaders = append(uploaders, c.channelWith(pick(s, "", "confirm")))
	}
	s.wander(1, func() {
		for _, c := range uploaders {
			m := s.message()
			m.Body = append(m.Body, bytes.Repeat([]byte{'.'}, 600_000+s.IntN(600_000))...)
			c.publish("", queue, false, m)
		}
		for _, c := range uploaders {
			c.connection.socket.sendSlowly()
		}
		for _, c := range uploaders {
			c.sync()
		}
		s.need("the uploads",
			func() bool { return s.observer.count(queue).number("ready") >= len(uploaders) })
		s.observer.ask("get all, in any order", func() (facts, error) {
			f := facts{}
			for range uploaders {
				file, _, err := s.observer.Get(queue, true)
				if err != nil {
					return nil, err
				}
				f.put(short(string(file.Body)), "arrived")
			}
			return f, nil
		})
	})
}

// As behind a TCP proxy, all clients have one address. All connect before the first one logs in.
func loginStory(s *story) {
	proxy := net.Dialer{LocalAddr: &net.TCPAddr{IP: proxyAddress}}
	s.wander(1, func() {
		server := fmt.Sprint("127.0.0.1:", s.port())
		var sockets []net.Conn
		for range 10 + s.IntN(20) {
			tcp := Must(proxy.Dial("tcp", server))
			defer tcp.Close()
			defer time.AfterFunc(patience, func() { _ = tcp.Close() }).Stop()
			sockets = append(sockets, tcp)
		}
		outcomes := make(chan error, len(sockets))
		Together(sockets, func(tcp net.Conn) {
			c, err := amqp.Open(tcp, amqp.Config{Vhost: s.round.vhost,
				SASL: []amqp.Authentication{guest.PlainAuth()}})
			if err == nil {
				_, err = c.Channel()
			}
			outcomes <- err
		})
		f := facts{}
		for range sockets {
			outcome := fmt.Sprint("with the error ", <-outcomes)
			f.put(outcome, f.number(outcome)+1)
		}
		s.see(fmt.Sprint(len(sockets), " logins at once"), f)
	})
}
