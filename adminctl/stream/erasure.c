/* erasure: see the header. Must never call an erasure done unless the cluster says so. */
#include "adminctl/stream/erasure.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/backoff.h"
#include "common/base/causes.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/wire/erasure_places.h"

#include "adminctl/base/options.h"

enum {
    OUTPUTS_WAIT_MS = 15000,
    OUTPUTS_AGAIN_MS = 1000,
    LOOK_FIRST_MS = 100,
    LOOK_MS = 1000,
    SILENT_MS = 30000,   /* for so long, the catalogue may lack a leader during a wait */
    DOWN_MS = 5000,      /* a node may miss a few questions without being down */
    WAIT_MIN_MS = 60000, /* also for an erasure that is overdue already */
    TELL_FIRST_MS = 3000,
    TELL_MS = 10000,
    NAMED_MAX = 8,
};

/* Send all pages of the request. */
static int send_pages(struct ctl *ctl, Railgun__Erase request, struct erased *sum,
                      Railgun__Error **ret_refusal)
{
    LOCAL_BUF(resume);
    do {
        LOCAL_MESSAGE(Railgun__EraseOk, answer);
        request.has_resume = resume.size != 0;
        request.resume = (ProtobufCBinaryData){resume.size, resume.data};
        int error = ASK_QUIETLY(ctl, &request, &answer, ret_refusal);
        if (error != 0) {
            return error;
        }
        sum->removed += answer->removed;
        sum->number = answer->erasure != 0 ? answer->erasure : sum->number;
        buf_set(&resume, bytes_of(answer->resume));
    } while (resume.size != 0);
    return 0;
}

int erasure_begin(struct ctl *ctl, const Railgun__Erase *request, struct erased *sum,
                  Railgun__Error **ret_refusal)
{
    int error = send_pages(ctl, *request, sum, ret_refusal);
    uint64_t until_ms = ctl_now_ms() + OUTPUTS_WAIT_MS;
    while (error == ERR_TIMEOUT && *ret_refusal != NULL && ctl_now_ms() < until_ms &&
           cause_is(CAUSE_OUTPUTS_WAIT, span_or_empty((*ret_refusal)->detail))) {
        SCAN_FREE(ret_refusal);
        (void) poll(NULL, 0, OUTPUTS_AGAIN_MS);
        error = send_pages(ctl, *request, sum, ret_refusal);
    }
    return error;
}

bool erasure_is_overdue(const Railgun__ErasuresOk *state)
{
    return state->due_us != 0 && clock_real_us() > state->due_us;
}

/* Append "journal on node 1, store of 'orders' on node 2". */
static void put_left(const Railgun__ErasuresOk *state, struct buf *out)
{
    for (size_t i = 0; i < state->n_left && i < NAMED_MAX; i++) {
        const Railgun__ErasureRest *rest = state->left[i];
        buf_append_text(out, i != 0 ? ", " : "");
        if (rest->place == RAILGUN__ERASURE_REST__PLACE__NODE) {
            buf_printf(out, "node %" PRIu32 " (does not answer)", rest->node);
            continue;
        }
        buf_append_text(out, erasure_place(rest->place)->name);
        if (rest->stream != NULL) {
            buf_printf(out, " of '%s'", rest->stream);
        }
        buf_printf(out, " on node %" PRIu32, rest->node);
    }
    if (state->n_left > NAMED_MAX) {
        buf_printf(out, ", and %zu more", state->n_left - NAMED_MAX);
    }
}

int erasure_refuse(const Railgun__ErasuresOk *state, const char *what)
{
    LOCAL_BUF(left);
    put_left(state, &left);
    buf_append_text(&left, left.size == 0 ? "the catalogue's confirmation" : "");
    return ctl_refuse(ERR_TIMEOUT,
                      "%s. Left: %s. docs/operate/erase.md has the remedies. To wait longer: "
                      "adminctl erasure status --wait --timeout 1h",
                      what, buf_text(&left));
}

static bool waits_only_for_down_nodes(const Railgun__ErasuresOk *state)
{
    for (size_t i = 0; i < state->n_left; i++) {
        if (state->left[i]->place != RAILGUN__ERASURE_REST__PLACE__NODE) {
            return false;
        }
    }
    return state->n_left != 0;
}

/* Ask until an answer comes, but not beyond `until_ms`. */
static int ask_until(struct ctl *ctl, const char *stream, uint64_t until_ms,
                     Railgun__ErasuresOk **ret_state)
{
    Railgun__Erasures request = {MESSAGE(erasures), .stream = borrowed(stream)};
    int result = ctl_connect(ctl);
    while (result == 0) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int error = ASK_QUIETLY(ctl, &request, ret_state, &refusal);
        bool may_pass = error == ERR_NO_QUORUM || error == ERR_TIMEOUT || error == ERR_OVERLOADED ||
                        error == ERR_GOING_AWAY;
        if (!may_pass || ctl_now_ms() >= until_ms) {
            return ask_explain(ctl, error, refusal, "ask how far the erasures are");
        }
        (void) poll(NULL, 0, LOOK_MS);
    }
    return result;
}

int erasure_ask(struct ctl *ctl, const char *stream, Railgun__ErasuresOk **ret_state)
{
    return ask_until(ctl, stream, 0, ret_state);
}

/* Print what is left if that has changed, but not before *next_ms. */
static void tell_change(const Railgun__ErasuresOk *state, struct buf *told, uint64_t *next_ms)
{
    LOCAL_BUF(left);
    put_left(state, &left);
    if (ctl_now_ms() >= *next_ms && left.size != 0 &&
        !span_equal(buf_span(&left), buf_span(told))) {
        ctl_note("left: %s", buf_text(&left));
        buf_set(told, buf_span(&left));
        *next_ms = ctl_now_ms() + TELL_MS;
    }
}

static bool is_wait_over(const struct ctl *ctl, struct erasure_wait wait, uint64_t began_ms,
                         const Railgun__ErasuresOk *state)
{
    if (wait.until_ms != 0) {
        return ctl_now_ms() >= wait.until_ms;
    }
    if (!wait.skips_down && options_has(span_of("timeout"))) {
        return ctl_now_ms() >= began_ms + ctl->timeout_ms;
    }
    /* With nothing left, the catalogue is about to store that the erasure is done. */
    return ctl_now_ms() >= began_ms + WAIT_MIN_MS && state->n_left != 0 &&
           erasure_is_overdue(state);
}

int erasure_wait(struct ctl *ctl, struct erasure_wait wait, Railgun__ErasuresOk **ret_state)
{
    LOCAL_BUF(told);
    const uint64_t began_ms = ctl_now_ms();
    uint64_t tell_ms = began_ms + TELL_FIRST_MS;
    uint64_t working_ms = ctl_now_ms(); /* when a node that answers last had work left */
    for (uint64_t pause_ms = LOOK_FIRST_MS;;
         pause_ms = backoff_next(pause_ms, LOOK_FIRST_MS, LOOK_MS)) {
        int result = ask_until(ctl, wait.stream, ctl_now_ms() + SILENT_MS, ret_state);
        if (result != 0) {
            return result;
        }
        const Railgun__ErasuresOk *state = *ret_state;
        wait.number = wait.number != 0 ? wait.number : state->newest;
        working_ms = waits_only_for_down_nodes(state) ? working_ms : ctl_now_ms();
        if (state->done >= wait.number || is_wait_over(ctl, wait, began_ms, state) ||
            (wait.skips_down && ctl_now_ms() >= working_ms + DOWN_MS)) {
            return 0;
        }
        if (state->newest < wait.number) {
            SCAN_FREE(ret_state);
            return ctl_refuse(ERR_DIFFERS, "the catalogue was recovered, and has lost this "
                                           "erasure: repeat the command");
        }
        tell_change(state, &told, &tell_ms);
        SCAN_FREE(ret_state);
        (void) poll(NULL, 0, (int) pause_ms);
    }
}
