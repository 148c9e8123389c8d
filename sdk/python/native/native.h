/* native: what the files of the extension module railgun._native share. railgun/_native.pyi
 * describes the module as Python sees it.
 *
 * A *fast* function holds the GIL and never blocks. A *slow* one releases the GIL between
 * link_enter and link_leave, and cannot be interrupted, so Python may run it in another thread.
 * A fast function that asks the server returns a receipt. Programs make such calls for each record.
 * Callbacks of librailgun never take the GIL: they store their result and raise a flag.
 * Nobody calls librailgun with the lock of a hub held. */
#ifndef SDK_PYTHON_NATIVE_NATIVE_H
#define SDK_PYTHON_NATIVE_NATIVE_H

#define Py_LIMITED_API 0x030B0000
#include <Python.h>

/* A wheel that is built with newer headers must work in Python 3.11. Those of 3.12 take None for
 * immortal. With those of 3.13, formats with '#' fail in older versions: use none. */
#undef Py_RETURN_NONE
#define Py_RETURN_NONE return Py_NewRef(Py_None)

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/name.h"

#include "client/base/event_loop.h"
#include "client/railgun.h"

enum { STREAM_ID_BYTES = sizeof(((struct rg_stream_info *) 0)->stream_id), FLAG_CONDS = 61 };

/* Something that threads and tasks wait for. Guarded by the hub's lock. */
struct flag {
    bool is_raised;
    bool is_watched; /* an event loop wants its address when it is raised */
    unsigned sleepers;
};

/* Failures that the program has not seen: how many, and the first one. */
struct losses {
    uint64_t count;
    int code;
    char cause[512];
};

/* The state of a client that threads without the GIL use. */
struct hub {
    pthread_mutex_t lock;
    pthread_cond_t changed; /* a count of open calls has fallen to 0 */
    /* A flag that is raised wakes only the threads that share its condition variable. */
    pthread_cond_t flags_raised[FLAG_CONDS];
    int event_fd; /* readable while `raised` has entries */
    const struct flag **raised;
    size_t raised_count, raised_capacity;
    size_t busy;        /* open calls, and sources that are being closed */
    uint64_t pending;   /* records and commits without a result */
    struct list failed; /* struct outcome: not seen yet, but the program has their receipts */
    struct losses losses;
    _Atomic bool has_losses;
};

/* These fields are guarded by the GIL. After is_closed is set, only the closing thread uses
 * `client`, and `sources` stays as it is. */
struct link {
    PyObject ob_base;
    struct hub *hub;
    struct rg_client *client;
    struct list sources;
    unsigned process; /* the number of forks when it was made */
    uint32_t timeout_ms;
    uint64_t logged_us; /* when losses were last logged */
    bool is_closed;
};

/* A consumer, a reader or a subscription. */
struct source;
struct source_object {
    PyObject ob_base;
    struct link *link;
    PyObject *owner; /* keeps the client open */
    PyObject *weak_references;
    struct source *source;
    struct list taken; /* struct record, in order; only if an ack includes earlier messages */
    struct list jobs;  /* struct record, between rg_job_begin and rg_job_end */
};

struct record {
    PyObject ob_base;
    unsigned long long offset, ts_us, epoch;
    unsigned long long position; /* what librailgun calls its offset */
    uint64_t event_ms, ttl_ms;
    uint64_t stamp; /* of a Message: see consumer_stamp */
    bool has_event_ms, has_ttl_ms, is_null, replaces;
    unsigned attempt, failed, priority, partition;
    PyObject *payload, *key, *id;
    PyObject *raw;                /* NULL: it has no headers */
    struct source_object *source; /* only in a Message */
    struct list of_taken;
    struct list of_jobs;
    uintptr_t taker; /* of a job: the `id` of the thread or task that is in its `with` block */
    bool is_syncing; /* in ack_sync */
    bool is_settled;
    bool is_returned; /* given back or taken back: its offset may stand for a new delivery now */
};

extern PyTypeObject *link_type, *source_type, *receipt_type, *record_type, *message_type,
    *offset_type, *duplicate_type;
extern PyType_Spec link_spec, source_spec, receipt_spec, record_spec, message_spec, loop_spec,
    offset_spec, duplicate_spec;
extern PyMethodDef link_functions[], source_functions[], publish_functions[], admin_functions[],
    key_functions[], timer_functions[], sigterm_functions[];

/* --- module.c --- */

extern unsigned forks;
/* Set railgun.Error. All return NULL. */
PyObject *fail_with(int code, const char *cause, uint64_t next_offset);
PyObject *fail(int code); /* with the cause from rg_last_error */
/* Like fail_with, but this function of railgun._errors makes the exception. */
PyObject *fail_by(const char *function, int code, const char *cause, uint64_t number);
PyObject *log_loss(int code, const char *cause);
/* Is this exit status 0, or what programs return after SIGHUP, SIGINT and SIGTERM? */
bool status_is_orderly(long status);
PyObject *object_new(PyTypeObject *type); /* zeroed */
void object_free(PyObject *self);

/* --- link.c; functions that return bool have set an exception if it is false --- */

bool link_is_ours(const struct link *self); /* was it made in this process? */
bool link_is_open(const struct link *self);
bool link_enter(struct link *self);
void link_leave(void);
void hub_lock(struct hub *self);
void hub_unlock(struct hub *self);
void hub_count_busy(struct hub *self, int change);
void hub_add_loss(struct hub *self, int code, const char *cause); /* lock held */
/* Count the result of a call of librailgun as a loss, if it is an error. Lock not held. */
void hub_note_failure(struct hub *self, int result);
void flag_raise(struct hub *hub, struct flag *flag); /* lock held */
/* The methods `wait` and `watch` of receipts and sources. */
PyObject *flag_wait(const struct link *link, struct flag *flag, PyObject *seconds);
PyObject *flag_watch(const struct link *link, struct flag *flag);

/* --- convert.c --- */

/* Owns what converted arguments point to. Begins zeroed. */
struct keep {
    PyObject *objects;
    void **blocks;
    size_t count, capacity;
};
void *keep_array(struct keep *self, size_t count, size_t size);
/* Returns a tuple with the items, which lives as long as `self`. */
PyObject *keep_items(struct keep *self, PyObject *iterable);
void keep_release(struct keep *self);
/* The caller must keep `object` alive. None is allowed unless it is the payload. */
bool bytes_from(struct keep *keep, PyObject *object, const char *name, struct rg_bytes *ret_bytes);
/* Like bytes_from, but only for str, bytes and None, which need no copy. */
bool key_from(PyObject *object, struct rg_bytes *ret_key);
/* For the format "O&": 16 bytes, or None, which gives NULL. `ret_id` is a `const uint8_t **`. */
int stream_id_from(PyObject *object, void *ret_id);
const char *text_from(PyObject *object, const char *name);
/* `parts`: payload, key, ID and headers. */
bool message_from(struct keep *keep, PyObject *const parts[4], struct rg_message *ret_message);
/* Add one of the library's rg_with_... to these headers. */
void header_add(struct keep *keep, const struct rg_header **headers, size_t *count,
                struct rg_header header);
/* From a dict, which must outlive the result. */
bool when_from(PyObject *dict, struct rg_when *ret_when);
/* From an iterable of tuples with these parts, and perhaps the other fields of NewRecord. A timer
 * has its priority and a dict for when_from after them. */
struct rg_message *messages_from(struct keep *keep, PyObject *iterable, size_t *ret_count);
/* Append an item to a list, and release the item. If it is NULL or does not fit, clear *list. */
void items_add(PyObject **list, PyObject *item);
PyObject *bytes_to(struct rg_bytes bytes);
PyObject *text_to(const char *text);
/* `raw` is bytes with an encoded Record, or with an EsMessage. */
PyObject *headers_to(PyObject *raw, bool is_record);
/* Returns (topic, payload, key, reply_to, headers). */
PyObject *delivery_to(const struct rg_es_delivery *delivery);

/* A member of a struct of librailgun, which is a key of a dict in Python. A table ends with {0}. */
struct field {
    const char *name;
    size_t at, size;
    enum { FIELD_NUMBER, FIELD_BOOL, FIELD_TEXT } kind;
};
/* clang-format off */
#define FIELD(type, member)                                                                        \
    {#member, offsetof(struct type, member), sizeof(((struct type *) 0)->member),                  \
     _Generic(((struct type *) 0)->member, bool: FIELD_BOOL, char *: FIELD_TEXT,                   \
              const char *: FIELD_TEXT, default: FIELD_NUMBER)}
/* clang-format on */
/* Missing keys and None leave a member as it is. Texts live as long as the dict. */
bool fields_from(PyObject *dict, const struct field *fields, void *ret_struct);
PyObject *fields_to(const struct field *fields, const void *data);

/* --- receipt.c --- */

/* Makes the result of a call from the server's answer. */
typedef PyObject *decode_fn(struct span answer);

/* Shared by a receipt and a callback; the later one frees it. Guarded by the hub's lock. */
struct outcome {
    struct hub *hub;
    struct flag flag; /* it has its result */
    struct list of_failed;
    bool is_seen; /* a failure need not be reported otherwise */
    bool is_dropped;
    bool is_duplicate;
    bool is_call;            /* it counts in hub->busy */
    size_t *calls;           /* it also counts here; may be NULL */
    const char *conflict_of; /* for fail_by after WRONG_OFFSET; may be NULL */
    decode_fn *decode;       /* NULL: the result is the offset */
    int code;
    struct rg_client *client; /* only for its callback */
    uint64_t offset, request;
    uint64_t failed_at; /* the offset that an error tells */
    uint32_t partition;
    char stream[NAME_SIZE_MAX + 1]; /* of a publish */
    char *cause;
    struct reply *replies;
    struct buf answer;
};

/* A copy of a reply, followed by its bytes. */
struct reply {
    struct reply *older;
    struct rg_es_delivery delivery;
};

struct receipt {
    PyObject ob_base;
    struct link *link;
    struct outcome *outcome;
    struct record *syncing; /* the message of an ack_sync, until the result is known */
};

/* On success, the client is open, and the caller must call receipt_started. */
struct receipt *receipt_new(struct link *link, const char *stream);
/* The same for a call whose failure only its caller learns of. Closing the client waits for it. */
struct receipt *receipt_of_call(struct link *link, const char *stream, decode_fn *decode);
/* `result`: of beginning the work. Returns the receipt; None after RG_ERR_AGAIN; or NULL. */
PyObject *receipt_started(struct receipt *self, int result);
/* Returns whether it has its result. */
bool receipt_set_seen(struct receipt *self);
/* The callback that ends the receipt with the server's answer. */
struct on_answer receipt_on_answer(const struct receipt *self);
void outcome_end(struct outcome *self, int code, uint64_t offset, const char *cause);
/* End the outcome of a publish. `position` is what librailgun calls its offset. */
void outcome_end_stored(struct outcome *self, int code, uint64_t position, bool is_duplicate,
                        const char *cause);
/* Count the failures in hub->failed as losses. Lock held. */
void outcomes_to_losses(struct hub *hub);
/* Tell a program that never flushes about its failures. */
bool losses_log(struct link *link);

/* --- offset.c, record.c, source.c and publish.c --- */

PyObject *offset_to(uint64_t offset, bool is_duplicate);
/* Returns a Message of this consumer, or a Record if `consumer` is NULL. */
PyObject *record_new(const struct rg_record *record, struct rg_place place,
                     struct source_object *consumer);
/* Is it given back, taken back or delivered again? Its consumer must be open. */
bool message_is_stale(const struct record *self);
/* End the jobs of this thread or task. Returns whether one of them is not settled. */
bool messages_end_jobs(struct source_object *consumer, const PyObject *taker);
bool messages_have_job(struct source_object *consumer, const PyObject *taker);
/* `nack` NULL: acknowledge. Does nothing if it is settled or stale. */
PyObject *message_settle(PyObject *object, const struct rg_nack *nack);
/* Like consumer_nack_and_return, which may wait for the server: other threads run meanwhile. */
int message_reject(struct record *self, const struct rg_nack *nack, uint64_t last_open);
/* Returns NULL and sets an exception if it is closed. */
struct rg_consumer *source_consumer(const struct source_object *self);
/* The same without an exception. */
struct rg_consumer *source_consumer_if_open(const struct source_object *self);
void sources_wake(struct link *link);
/* Without the GIL. With `has_crashed`, messages in hand count as after a crash. */
void sources_close(struct link *link, bool has_crashed);
bool sources_have_in_hand(struct link *link); /* without the GIL; no source may be closing */
void sources_free(struct link *link);
/* If librailgun has refused a batch because one record is too large, add the record's index to
 * rg_last_error, as the server does. `result` is that of the publish. */
void name_large_record(struct rg_client *client, int result, const struct rg_message *messages,
                       size_t count);

#endif
