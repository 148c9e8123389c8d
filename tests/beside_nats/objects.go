// The story of an object store.

package main

import (
	"bytes"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type objects struct{ *story }

func objectStory(s *story) {
	o := objects{s}
	config := jetstream.ObjectStoreConfig{Bucket: s.name, Replicas: s.replicas(),
		TTL: pick(s, 0, time.Hour), Compression: s.oneIn(3),
		Metadata: pick(s, nil, map[string]string{"owner": "me"})}
	s.do("create "+text(config), func(c *client) facts {
		_, err := c.js.CreateObjectStore(c.ctx, config)
		return outcome(nil, err)
	})
	s.wander(o.list, o.put, o.put, o.get, o.get, o.remove, o.rename, o.link, o.list)
	o.change("seal", func(c *client, store jetstream.ObjectStore) (any, error) {
		return nil, store.Seal(c.ctx)
	})
	o.remove()
	o.get()
}

type objectWork func(*client, jetstream.ObjectStore) (any, error)

func (o objects) anyName() string { return pick(o.story, "a", "b.txt", "dir/ü *>", "d") }

func (o objects) with(work objectWork) operation {
	return func(c *client) facts {
		store, err := c.js.ObjectStore(c.ctx, o.name)
		if err != nil {
			return outcome(nil, err)
		}
		return outcome(work(c, store))
	}
}

func (o objects) change(what string, work objectWork) {
	o.do(what, o.with(work))
	o.storeInfo("OBJ_" + o.name)
}

func (o objects) put() {
	name, headers := o.anyName(), pick(o.story, nil, nats.Header{"Type": {"text"}})
	data := bytes.Repeat(fmt.Append(nil, "o", len(o.history)), pick(o.story, 0, 1, 5000, 70000))
	chunk := pick[uint32](o.story, 0, 10000)
	what := fmt.Sprint("put ", name, ": ", len(data), " bytes in chunks of ", chunk)
	o.change(what, func(c *client, store jetstream.ObjectStore) (any, error) {
		return store.Put(c.ctx, jetstream.ObjectMeta{Name: name, Headers: headers,
			Opts: &jetstream.ObjectMetaOptions{ChunkSize: chunk}}, bytes.NewReader(data))
	})
}

func (o objects) get() {
	name := o.anyName()
	o.read("get "+name, o.with(func(c *client, store jetstream.ObjectStore) (any, error) {
		info, err := store.GetInfo(c.ctx, name, jetstream.GetObjectInfoShowDeleted())
		if err != nil || info.Deleted || info.Opts != nil && info.Opts.Link != nil {
			return info, err // nats.go would follow a circle of links for ever
		}
		data, err := store.GetString(c.ctx, name)
		return object{"info": info, "data": data}, err
	}))
}

func (o objects) remove() {
	name := o.anyName()
	o.change("delete "+name, func(c *client, store jetstream.ObjectStore) (any, error) {
		return nil, store.Delete(c.ctx, name)
	})
}

func (o objects) rename() {
	from, to := o.anyName(), o.anyName()
	o.change("rename "+from+" to "+to, func(c *client, store jetstream.ObjectStore) (any, error) {
		return nil, store.UpdateMeta(c.ctx, from, jetstream.ObjectMeta{Name: to, Description: from})
	})
}

func (o objects) link() {
	from, to := o.anyName(), o.anyName()
	o.change("link "+from+" to "+to, func(c *client, store jetstream.ObjectStore) (any, error) {
		target, err := store.GetInfo(c.ctx, to)
		if err != nil {
			return nil, err
		}
		return store.AddLink(c.ctx, from, target)
	})
}

func (o objects) list() {
	o.read("list", o.with(func(c *client, store jetstream.ObjectStore) (any, error) {
		return store.List(c.ctx, jetstream.ListObjectsShowDeleted())
	}))
}
