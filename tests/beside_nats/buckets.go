// The story of a key-value store.

package main

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

type bucket struct {
	*story
	config jetstream.KeyValueConfig
}

func bucketStory(s *story) {
	b := &bucket{s, jetstream.KeyValueConfig{Bucket: s.name, Replicas: s.replicas(),
		TTL: pick(s, 0, time.Hour), MaxValueSize: pick[int32](s, 0, 500), Compression: s.oneIn(3),
		LimitMarkerTTL: pick(s, 0, time.Hour)}}
	b.configure()
	s.wander(b.status, b.write, b.write, b.write, b.write, b.remove, b.get, b.list, b.watch,
		func() { pick(s, b.configure, b.purgeDeletes, b.status)() })
	s.do("delete the bucket", func(c *client) facts {
		return outcome(nil, c.js.DeleteKeyValue(c.ctx, s.name))
	})
	b.get()
}

func (b *bucket) key() string { return pick(b.story, "a.x", "a.y", "b.x", "c", "d/e=f-g_h") }

func (b *bucket) with(work func(*client, jetstream.KeyValue) (any, error)) operation {
	return func(c *client) facts {
		kv, err := c.js.KeyValue(c.ctx, b.name)
		if err != nil {
			return outcome(nil, err)
		}
		return outcome(work(c, kv))
	}
}

func entry(e jetstream.KeyValueEntry) object {
	if e == nil {
		return nil
	}
	return object{"bucket": e.Bucket(), "key": e.Key(), "value": string(e.Value()),
		"revision": e.Revision(), "created": e.Created(), "delta": e.Delta(),
		"operation": e.Operation().String()}
}

func (b *bucket) configure() {
	b.config.History = pick[uint8](b.story, 1, 2, 5, 64)
	b.config.Description = pick(b.story, "", "colours")
	b.do("configure "+text(b.config), func(c *client) facts {
		_, err := c.js.CreateOrUpdateKeyValue(c.ctx, b.config)
		return outcome(nil, err)
	})
	b.status()
}

// storeInfo leaves out the number of consumers: nats.go deletes its readers in the background.
func (s *story) storeInfo(stream string) {
	s.settle("STREAM.INFO."+stream, func(c *client) facts {
		info := c.api("STREAM.INFO."+stream, nil)
		delete(info, "state.consumer_count")
		return info
	})
}

func (b *bucket) status() { b.storeInfo("KV_" + b.name) }

// revision draws the newest revision of a key, or a wrong one.
func (b *bucket) revision(key string) uint64 {
	last := b.read(api("STREAM.MSG.GET.KV_"+b.name,
		object{"last_by_subj": "$KV." + b.name + "." + key})).number("message.seq")
	return uint64(max(1, last+pick(b.story, 0, 0, 1, -1)))
}

func (b *bucket) write() {
	verb, key := pick(b.story, "put", "put", "create", "update"), b.key()
	revision, value := b.revision(key), fmt.Append(nil, "v", len(b.history))
	if verb == "put" {
		value = pick(b.story, value, value, nil, make([]byte, 501))
	}
	what := fmt.Sprint(verb, " ", key, " at ", revision, ", bytes: ", len(value))
	b.do(what, b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		switch verb {
		case "create":
			return kv.Create(c.ctx, key, value)
		case "update":
			return kv.Update(c.ctx, key, value, revision)
		}
		return kv.Put(c.ctx, key, value)
	}))
}

func (b *bucket) remove() {
	verb, key := pick(b.story, "delete", "purge"), b.key()
	revision := pick(b.story, 0, b.revision(key))
	what := fmt.Sprint(verb, " ", key, " at ", revision)
	b.do(what, b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		if verb == "purge" {
			return nil, kv.Purge(c.ctx, key, jetstream.LastRevision(revision))
		}
		return nil, kv.Delete(c.ctx, key, jetstream.LastRevision(revision))
	}))
}

func (b *bucket) purgeDeletes() {
	age := pick(b.story, -1, time.Hour)
	what := fmt.Sprint("purge deletions older than ", age)
	b.do(what, b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		return nil, kv.PurgeDeletes(c.ctx, jetstream.DeleteMarkersOlderThan(age))
	}))
	b.status()
}

func (b *bucket) get() {
	key := b.key()
	revision := pick(b.story, 0, b.revision(key))
	what := fmt.Sprint("get ", key, " at ", revision)
	b.read(what, b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		found, err := kv.GetRevision(c.ctx, key, revision)
		return entry(found), err
	}))
}

func (b *bucket) list() {
	b.read("keys", b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		return kv.Keys(c.ctx)
	}))
}

// watch takes the initial entries, and then one that it writes.
func (b *bucket) watch() {
	options := map[string]jetstream.WatchOpt{"values": nil, "history": jetstream.IncludeHistory(),
		"keys": jetstream.MetaOnly(), "living": jetstream.IgnoreDeletes()}
	kind := pick(b.story, "values", "history", "keys", "living")
	keys := pick(b.story, []string{">"}, []string{"a.x"}, []string{"*.x", "c"})
	what := fmt.Sprint("watch ", kind, " of ", keys)
	b.do(what, b.with(func(c *client, kv jetstream.KeyValue) (any, error) {
		watcher, err := kv.WatchFiltered(c.ctx, append([]string{}, keys...), options[kind])
		if err != nil {
			return nil, err
		}
		defer watcher.Stop()
		var seen []object
		for e := <-watcher.Updates(); e != nil; e = <-watcher.Updates() {
			seen = append(seen, entry(e))
		}
		_, err = kv.PutString(c.ctx, "a.x", "watched")
		return append(seen, entry(<-watcher.Updates())), err
	}))
}
