evict.o: logd/ship/evict.c logd/ship/evict.h logd/ship/store.h \
 common/base/payload.h common/base/span.h common/bus/bus.h \
 common/base/hash.h common/base/uuid.h common/run/loop.h \
 common/base/wheel.h common/base/list.h common/chunk/chunk.h \
 common/base/buf.h logd/chunk/chunks.h common/store/fs.h \
 logd/recovery/seal.h logd/ship/proof.h common/base/ranges.h \
 logd/stream/ship_state.h common/chunk/object.h logd/stream/body.h \
 common/base/heap.h build/gen/common/wire/client.view.h \
 common/wire/view.h common/wire/pb.h build/gen/common/wire/log.view.h \
 logd/base/answer.h logd/base/core.h common/base/clock.h \
 common/base/err.h common/base/invariant.h common/base/mem.h \
 common/base/minmax.h common/run/log.h common/run/metrics.h \
 common/base/histogram.h common/replica/replica.h common/raft/config.h \
 common/raft/members.h common/replica/found.h common/store/journal.h \
 common/store/extent.h common/run/owner.h common/wire/batch.h \
 build/gen/common/wire/bus.pb-c.h build/gen/common/wire/fields.h \
 common/wire/mode.h common/wire/packed_summary.h logd/base/logd.h \
 common/daemon/daemon.h common/http/http.h common/run/conf.h \
 logd/base/kinds.h logd/base/waits.h logd/chunk/shipped.h \
 common/chunk/key.h logd/ids/received.h logd/base/origin.h \
 logd/records/cold.h logd/records/extents.h logd/records/tail.h \
 logd/records/log_clock.h logd/records/outbox.h logd/base/retry.h \
 common/base/backoff.h logd/stream/copy.h logd/stream/lead.h \
 logd/stream/listeners.h logd/stream/producer_txns.h \
 common/wire/offset_set.h logd/stream/removal.h logd/stream/size.h \
 logd/records/sums.h logd/stream/status.h common/base/sm.h \
 logd/stream/stream.h logd/records/timeline.h logd/stream/trim.h \
 logd/base/request.h
logd/ship/evict.h:
logd/ship/store.h:
common/base/payload.h:
common/base/span.h:
common/bus/bus.h:
common/base/hash.h:
common/base/uuid.h:
common/run/loop.h:
common/base/wheel.h:
common/base/list.h:
common/chunk/chunk.h:
common/base/buf.h:
logd/chunk/chunks.h:
common/store/fs.h:
logd/recovery/seal.h:
logd/ship/proof.h:
common/base/ranges.h:
logd/stream/ship_state.h:
common/chunk/object.h:
logd/stream/body.h:
common/base/heap.h:
build/gen/common/wire/client.view.h:
common/wire/view.h:
common/wire/pb.h:
build/gen/common/wire/log.view.h:
logd/base/answer.h:
logd/base/core.h:
common/base/clock.h:
common/base/err.h:
common/base/invariant.h:
common/base/mem.h:
common/base/minmax.h:
common/run/log.h:
common/run/metrics.h:
common/base/histogram.h:
common/replica/replica.h:
common/raft/config.h:
common/raft/members.h:
common/replica/found.h:
common/store/journal.h:
common/store/extent.h:
common/run/owner.h:
common/wire/batch.h:
build/gen/common/wire/bus.pb-c.h:
build/gen/common/wire/fields.h:
common/wire/mode.h:
common/wire/packed_summary.h:
logd/base/logd.h:
common/daemon/daemon.h:
common/http/http.h:
common/run/conf.h:
logd/base/kinds.h:
logd/base/waits.h:
logd/chunk/shipped.h:
common/chunk/key.h:
logd/ids/received.h:
logd/base/origin.h:
logd/records/cold.h:
logd/records/extents.h:
logd/records/tail.h:
logd/records/log_clock.h:
logd/records/outbox.h:
logd/base/retry.h:
common/base/backoff.h:
logd/stream/copy.h:
logd/stream/lead.h:
logd/stream/listeners.h:
logd/stream/producer_txns.h:
common/wire/offset_set.h:
logd/stream/removal.h:
logd/stream/size.h:
logd/records/sums.h:
logd/stream/status.h:
common/base/sm.h:
logd/stream/stream.h:
logd/records/timeline.h:
logd/stream/trim.h:
logd/base/request.h:
