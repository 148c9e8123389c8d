/* answer: what the answer of a receiver means. */
#ifndef PUSHD_ANSWER_H
#define PUSHD_ANSWER_H

#include "common/base/buf.h"

enum { ANSWER_TEXT_SIZE = 320, ANSWER_QUOTE_SIZE = 200, ANSWER_BYTES_MAX = 64 << 10 };

/* What is kept of a body: its first ANSWER_BYTES_MAX bytes. A longer JSON object is read to its
 * end, because any of its members may be `accepted`. Zeroed: empty. */
struct answer_body {
    struct buf start;
    struct buf outline; /* the JSON object with its nested values and long texts left empty */
    uint64_t size;
    uint64_t depth;
    size_t text_at; /* where the open text begins in `outline` */
    bool is_in_text;
    bool is_escaped;
    bool is_cut; /* the rest was not read */
};

/* Returns false if the rest of the body is not to be read. */
bool answer_body_add(struct answer_body *self, struct span bytes);
void answer_body_release(struct answer_body *self);

enum answer_kind {
    ANSWER_TAKEN,    /* 2xx */
    ANSWER_ACCEPTED, /* 2xx with {"accepted": value} */
    ANSWER_EXPECTS,  /* 409 with {"expected": value} */
    ANSWER_WAIT,     /* 429, 503 with Retry-After, or an `accepted` that cannot be read. `value`
                      * milliseconds; 0: the back-off */
    ANSWER_GONE,     /* 410 */
    ANSWER_FAILED,   /* anything else; the records may be the cause */
    ANSWER_UNSENT,   /* the request has not reached the application */
};

struct answer {
    enum answer_kind kind;
    uint64_t value;
    long status;     /* 0: there was no answer */
    bool is_unsent;  /* no connection was made */
    bool is_ignored; /* the same, and nothing has come back before the timeout */
    /* For people. Never has the answer's body: it may quote records, which not all may read. */
    char text[ANSWER_TEXT_SIZE];
    /* How the body of an error begins, in printable ASCII, and without secrets. */
    char quote[ANSWER_QUOTE_SIZE];
};

struct answer_source {
    long status;
    const struct answer_body *body;
    const char *retry_after; /* NULL: there is no such header */
    uint64_t now_s;          /* since 1970 */
    bool is_to_batch;        /* only then the body means something */
    struct span secrets;     /* words that the request had, or was signed with; also its path */
};

/* Copy a text from elsewhere, so that it is safe in a log line and in the protocol. */
void answer_put_text(char text[ANSWER_TEXT_SIZE], const char *from);

void answer_read(const struct answer_source *source, struct answer *ret_answer);

#endif
