/* admin: administrative requests that need more than one frame. They cover all partitions of a
 * Kafka topic, or may lose data, so that frontd looks first. Preview shows what it finds.
 *
 *     choose the partitions --> survey --> refuse, or show the plan
 *       admin.c               admin_plan.c  '--> add missing groups --> carry out --> one answer
 *                                                  admin_groups.c        admin.c      admin_sum.c
 *
 * Gateways and copiers follow the rules of their own protocols, and never come here. */
#ifndef FRONTD_RGP_ADMIN_H
#define FRONTD_RGP_ADMIN_H

#include "frontd/rgp/errand.h"
#include "frontd/rgp/handle.h"

/* Take over a frame that the client may send, if the frame is such a request. Returns a frame
 * result: 0 if the frame's usual handler will do. */
MUST_USE int admin_take(struct session *session, const struct frame_view *view);
request_handler_fn handle_preview;
/* Wait until the catalogue here is current enough to plan a change from it: which partitions the
 * change covers, what it would lose, and which rights it needs. Returns a frame result. */
MUST_USE int admin_await_catalog(struct session *session, const struct frame_view *view);

/* --- only for the files admin*.c --- */

#define BODY(name) RAILGUN__FRAME__BODY_##name

struct admin_part {
    char *name; /* of its stream */
    struct uuid id;
    uint32_t number;
    bool has_group; /* the catalogue had the request's group when the request came */
    /* Answers of the survey; empty: not asked, or not available. */
    struct buf stream; /* StreamInfo */
    struct buf group;  /* GroupInfo */
    struct buf groups; /* ListOk */
    uint64_t target;   /* the offset of a seek, or the first one that a limit of age keeps */
};

struct admin {
    struct errand errand;
    uint32_t type;            /* of the request; for a Preview: of the request in it */
    struct buf body;          /* that request, without its name and its scope */
    char *group;              /* that it names; or empty */
    struct admin_part *parts; /* in order; without those whose stream is deleted */
    size_t count;
    bool is_whole;    /* it covers a topic with several partitions */
    bool is_in_topic; /* it covers such a topic, or one of its partitions */
    bool is_preview;
    bool allows_loss;
    struct buf answer; /* as far as it is known */
};

static inline struct admin *admin_of(struct errand *errand)
{
    return LIST_ENTRY(errand, struct admin, errand);
}

/* The operation of a GroupControl; 0 for other requests. */
uint32_t admin_op(const struct admin *self);
/* NULL: the partition's stream was deleted or replaced meanwhile. */
const struct catalog_stream *admin_stream(const struct admin *self, const struct admin_part *part);
/* The request's group in the first chosen partition that has it, or NULL. */
const struct catalog_group *admin_model(const struct admin *self);
/* Ask for the partition's stream, or for the request's group in it. The tag is its index. */
void admin_describe(struct admin *self, size_t index, bool is_group);
/* Give the client this Error. If there are several partitions, it names the one at fault. */
void admin_pass_error(struct admin *self, const char *stream, struct span error);
/* If an answer is an error other than `harmless`, give it to the client, and return true. */
bool admin_has_failed(struct admin *self, int harmless);

errand_step_fn admin_carry_out; /* send the request to each partition */
errand_step_fn admin_ensure;
errand_step_fn admin_survey;
errand_step_fn admin_prepare; /* a pause or a seek; then admin_carry_out */
errand_step_fn admin_sum;     /* takes the answers of all partitions to a Describe */

/* Would the request perhaps lose more than its name says? */
bool admin_may_lose(uint32_t type, uint32_t op, const struct catalog_stream *stream);
/* Why running members of Kafka would undo this seek or deletion; NULL: there are none. */
const char *admin_kafka_problem(const struct session *session, uint32_t type, uint32_t op,
                                const struct catalog_stream *stream, struct span group);
/* Append an Ensure that gives `stream` the group `model`, unless it has that group. */
void admin_put_copy(struct buf *ensure, struct span stream, const struct catalog_group *model);

#endif
