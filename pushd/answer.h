/* answer: what the answer of a receiver means. */
#ifndef PUSHD_ANSWER_H
#define PUSHD_ANSWER_H

#include "common/base/span.h"

enum { ANSWER_TEXT_SIZE = 320, ANSWER_QUOTE_SIZE = 200 };

enum answer_kind {
    ANSWER_TAKEN,    /* 2xx */
    ANSWER_ACCEPTED, /* 2xx with {"accepted": value} */
    ANSWER_EXPECTS,  /* 409 with {"expected": value} */
    ANSWER_WAIT,     /* 429, or 503 with Retry-After: `value` milliseconds; 0: the back-off */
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
    struct span body;
    const char *retry_after; /* NULL: there is no such header */
    uint64_t now_s;          /* since 1970 */
    bool is_to_batch;        /* only then the body means something */
    struct span secrets;     /* words that the request had, or was signed with */
};

/* Copy a text from elsewhere, so that it is safe in a log line and in the protocol. */
void answer_put_text(char text[ANSWER_TEXT_SIZE], const char *from);

void answer_read(const struct answer_source *source, struct answer *ret_answer);

#endif
