// A story's connections, and the socket below the client.

package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A socket can hold back frames that get no answer, until the next request. So the server gets
// them in one piece, and the client cannot write to a channel that an error has just closed.
// It also notes which method a close blames: other clients show that, but this one does not.
type socket struct {
	net.Conn
	reader  *bufio.Reader
	unread  int // of the current frame
	blamed  string
	writing sync.Mutex
	holds   bool
	held    []byte
}

func (k *socket) Read(into []byte) (int, error) {
	const headerSize, methodFrame, connectionClose, channelClose = 7, 1, 10<<16 | 50, 20<<16 | 40
	if k.unread == 0 {
		header, err := k.reader.Peek(headerSize)
		if err != nil {
			return 0, err
		}
		k.unread = headerSize + int(binary.BigEndian.Uint32(header[3:])) + 1
		if header[0] == methodFrame {
			frame, err := k.reader.Peek(k.unread)
			if err != nil {
				return 0, err
			}
			switch binary.BigEndian.Uint32(frame[headerSize:]) {
			case connectionClose, channelClose:
				k.blamed = fmt.Sprint(frame[k.unread-4], ".", frame[k.unread-2])
			}
		}
	}
	count, err := k.reader.Read(into[:min(len(into), k.unread)])
	k.unread -= count
	return count, err
}

func (k *socket) Write(bytes []byte) (count int, err error) {
	k.writing.Lock()
	defer k.writing.Unlock()
	k.held = append(k.held, bytes...)
	if !k.holds {
		_, err = k.Conn.Write(k.held)
		k.held = nil
	}
	return len(bytes), err
}

func (k *socket) hold(holds bool) {
	k.writing.Lock()
	defer k.writing.Unlock()
	k.holds = holds
}

var guest = amqp.URI{Username: "guest", Password: "guest"}

type connection struct {
	*amqp.Connection
	story    *story
	socket   *socket
	port     int
	config   amqp.Config
	channels []*channel
}

func (s *story) port() int { return s.round.ports[s.IntN(60)%len(s.round.ports)] }

func (s *story) connect() *connection { return s.connectTo(s.round.vhost) }

func (s *story) connectTo(vhost string) *connection {
	return s.connectWith(s.port(), amqp.Config{Vhost: vhost})
}

func (s *story) connectWith(port int, config amqp.Config) *connection {
	config.FrameSize = pick(s, 8192, 131072)
	c := &connection{story: s, port: port, config: config}
	c.dial()
	s.connections = append(s.connections, c)
	return c
}

func (c *connection) dial() {
	c.config.SASL = []amqp.Authentication{guest.PlainAuth()}
	if len(c.story.connections) == 1 {
		c.config.SASL[0] = guest.AMQPlainAuth()
	}
	tcp, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", c.port))
	if err == nil {
		c.socket = &socket{Conn: tcp, reader: bufio.NewReader(tcp)}
		c.inTime("a login", func() { c.Connection, err = amqp.Open(c.socket, c.config) })
	}
	if err != nil {
		c.story.end("cannot connect: " + err.Error())
	}
	for _, ch := range c.channels {
		ch.open()
	}
}

func (c *connection) inTime(what string, work func()) {
	timer := time.AfterFunc(patience, func() { _ = c.socket.Close() })
	work()
	if !timer.Stop() {
		c.story.end("no answer to " + what)
	}
}

// cut ends the socket without AMQP's close, and waits until the server has noticed.
func (c *connection) cut() error {
	ended := c.NotifyClose(make(chan *amqp.Error, 1))
	err := c.socket.Conn.(*net.TCPConn).CloseWrite()
	<-ended
	return err
}
