/* nats_wire: the text of the NATS protocol: commands, CONNECT's options, header blocks and
 * subjects. No I/O and no state. */
#ifndef FRONTD_NATS_WIRE_NATS_WIRE_H
#define FRONTD_NATS_WIRE_NATS_WIRE_H

#include "common/base/buf.h"
#include "common/gateways/nats_header.h"
#include "common/wire/es.h"

enum { NATS_LINE_SIZE_MAX = 4096 };

enum nats_op { NATS_EMPTY, NATS_CONNECT, NATS_PING, NATS_PONG, NATS_PUB, NATS_SUB, NATS_UNSUB };

struct nats_message {
    struct span subject;
    struct span reply;   /* empty: none */
    struct span headers; /* from "NATS/1.0" to the empty line; empty: none */
    struct span payload;
};

struct nats_command {
    enum nats_op op;
    size_t size;                 /* of the whole command; if it is incomplete, the least size */
    struct nats_message message; /* SUB: only the subject. CONNECT: the options as payload */
    struct span queue;
    struct span sid;
    uint64_t max;        /* UNSUB; 0: at once */
    const char *problem; /* the text for -ERR */
};

/* Read the first command. Returns 0, ERR_INCOMPLETE, or ERR_PROTOCOL with `problem`. */
int nats_parse(struct span input, uint64_t payload_max, struct nats_command *ret_command);

struct nats_options {
    bool is_verbose;
    bool has_echo;
    bool takes_headers;
    bool takes_no_responders;
    bool takes_info;
    enum nats_charset charset; /* of the headers that the client can read */
    struct span nkey;
    struct span jwt;
    struct span signature; /* of the nonce */
    struct span token;     /* or the password */
    struct span user;
    struct span name;
    struct span language;
    struct span version;
};
/* Change the options that this JSON names. It is overwritten. Returns false if it is malformed. */
bool nats_options_read(struct buf *json, struct nats_options *self);

/* Append the headers of a block as fields of an EsMessage. A status becomes the header "NATS/1.0".
 * Returns NULL, or the reason for refusing them. */
const char *nats_headers_read(struct span block, struct buf *fields);
/* The reverse, for the bytes of an EsMessage that has headers. */
void nats_headers_write(struct span message, struct buf *block);

/* Append the matcher for the subject of a SUB. Returns NULL, or the reason for refusing it. */
const char *nats_matcher(struct span subject, struct buf *matcher);
/* Does the subject of a SUB match this one? */
bool nats_matches(struct span pattern, struct span subject);
/* Append the folded topic for a subject, and its header (common/gateways/folded.h). */
void nats_fold(struct span subject, struct buf *topic, struct buf *fields);

#endif
