/* fetches: see the header. Owns stream.fetches, which has a fixed number of runs. In doubt, a
 * record must count as not fetched. */
#include "logd/consumers/fetches.h"

#include "logd/consumers/body.h"
#include "logd/stream/body.h"

enum { RUNS_MAX = 64 }; /* a set of runs is a uint64_t, with one bit for each */

struct run {
    uint64_t fetcher; /* as in Read; 0: the slot is free */
    uint64_t first;
    uint64_t end;
    uint64_t jumped_from; /* the end of the connection's previous run, if that is before `first` */
    uint64_t used;        /* fetches.count at its last fetch */
};

struct fetches {
    uint64_t count;
    struct run runs[RUNS_MAX];
};

/* --- runs --- */

static uint64_t bit_of(const struct fetches *self, const struct run *run)
{
    return UINT64_C(1) << (run - self->runs);
}

static bool is_of_client(uint64_t fetcher, uint64_t committer)
{
    return fetcher != 0 && (committer >> 32 == 0 || fetcher >> 32 == committer >> 32);
}

/* Extend the connection's runs that the fetch touches. Returns them. */
static uint64_t runs_extend(struct fetches *self, const struct fetch_answer *fetch)
{
    struct run all = {fetch->fetcher, UINT64_MAX, fetch->end, .used = ++self->count};
    uint64_t touched = 0;
    for (const struct run *run = self->runs; run < self->runs + RUNS_MAX; run++) {
        if (run->fetcher == fetch->fetcher && run->first <= fetch->end &&
            fetch->first <= run->end) {
            all.jumped_from = run->first < all.first ? run->jumped_from : all.jumped_from;
            all.first = min_u64(all.first, run->first);
            all.end = max_u64(all.end, run->end);
            touched |= bit_of(self, run);
        }
    }
    all.first = min_u64(all.first, fetch->first);
    for (struct run *run = self->runs; run < self->runs + RUNS_MAX; run++) {
        *run = (touched & bit_of(self, run)) != 0 ? all : *run;
    }
    return touched;
}

/* The new run replaces the one that has been unused for the longest time. */
static const struct run *run_begin(struct fetches *self, const struct fetch_answer *fetch)
{
    struct run *oldest = self->runs;
    struct run previous = {0};
    for (struct run *run = self->runs; run < self->runs + RUNS_MAX; run++) {
        oldest = run->used < oldest->used ? run : oldest;
        previous = run->fetcher == fetch->fetcher && run->used > previous.used ? *run : previous;
    }
    *oldest = (struct run){fetch->fetcher, fetch->first, fetch->end,
                           previous.end < fetch->first ? previous.end : 0, self->count};
    return oldest;
}

/* Returns the client's runs that begin at `offset` or before, and end there or later. */
static uint64_t runs_at(const struct fetches *self, uint64_t committer, uint64_t offset)
{
    uint64_t runs = 0;
    for (size_t i = 0; self != NULL && i < RUNS_MAX; i++) {
        const struct run *run = &self->runs[i];
        if (is_of_client(run->fetcher, committer) && run->first <= offset && offset <= run->end) {
            runs |= bit_of(self, run);
        }
    }
    return runs;
}

/* Returns 0 if there are no runs. */
static uint64_t lowest_end(const struct fetches *self, uint64_t runs)
{
    uint64_t end = runs != 0 ? UINT64_MAX : 0;
    for (; self != NULL && runs != 0; runs &= runs - 1) {
        end = min_u64(end, self->runs[__builtin_ctzll(runs)].end);
    }
    return end;
}

/* --- fetching --- */

/* Raise the group's fetched_end as far as all runs have got that may be its committer's. Returns
 * whether it has risen. `begun` is NULL unless the fetch has begun a run. */
static bool group_follow_fetch(struct hosted *hosted, uint64_t touched, const struct run *begun)
{
    struct groups *groups = hosted->groups;
    struct hosted_runs *runs = &hosted->runs;
    runs->idle &= ~touched;
    runs->followed &= begun != NULL ? ~touched : UINT64_MAX; /* the slot had another run */
    if (begun == NULL && (runs->followed & touched) == 0) {
        return false;
    }
    struct group_note_view note = group_note_view(group_note(hosted->group));
    /* Only a committer that reconnects begins inside the records that it has not committed yet. */
    if (begun != NULL && is_of_client(begun->fetcher, note.committer) && begun->jumped_from == 0 &&
        begun->first > group_floor(hosted->group) + 1 && begun->first <= note.fetched_end) {
        runs->followed = touched;
    }
    uint64_t end = lowest_end(groups->stream->fetches, runs->followed);
    if (note.committer == 0 || (runs->followed & touched) == 0 || end <= note.fetched_end ||
        groups_why_closed(groups, hosted, span_of("")) != NULL) {
        return false;
    }
    LOCAL_BUF(bytes);
    note.fetched_end = end;
    group_set_note(hosted->group, group_note_view_write(&bytes, &note));
    groups_touched(groups, hosted);
    return true;
}

bool fetches_take(struct stream *stream, const struct fetch_answer *answer)
{
    struct groups *groups = stream->groups;
    stream->fetches = stream->fetches != NULL ? stream->fetches : MEM_NEW(struct fetches);
    uint64_t touched = runs_extend(stream->fetches, answer);
    const struct run *begun = touched == 0 ? run_begin(stream->fetches, answer) : NULL;
    bool has_risen = false;
    if (groups == NULL) {
        return false;
    }
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        has_risen |= group_follow_fetch(
            hosted, begun != NULL ? bit_of(stream->fetches, begun) : touched, begun);
    }
    /* If frontd has read the page ahead, the answer has a count, but no batch. */
    if (!has_risen || read_ok_view(answer->meta).count == 0 ||
        groups->sync_count >= GROUPS_SYNCS_MAX) {
        return false;
    }
    groups_sync_page(groups, answer->ticket, answer->meta, answer->batch);
    return true;
}

/* --- committing --- */

static bool is_member(uint64_t committer)
{
    return (committer & 1) != 0;
}

/* Returns the runs through which the committer may have got to this offset. */
static uint64_t runs_of(const struct stream *stream, const struct hosted *hosted,
                        uint64_t committer, uint64_t offset)
{
    uint64_t runs = runs_at(stream->fetches, committer, offset);
    uint64_t last = hosted != NULL ? group_note_view(group_note(hosted->group)).committer : 0;
    if (last == 0 || last == committer) {
        return runs;
    }
    /* A commit without a membership after that of a member is a tool's reset of the offsets. Any
     * other new committer has fetched since the last commit. */
    return is_member(last) && !is_member(committer) ? 0 : runs & ~hosted->runs.idle;
}

struct range fetches_missed(const struct stream *stream, const struct hosted *hosted,
                            uint64_t committer, uint64_t before, uint64_t floor)
{
    struct group_note_view note =
        group_note_view(hosted != NULL ? group_note(hosted->group) : span_of(""));
    uint64_t fetched_end = note.committer == committer ? note.fetched_end : 0;
    uint64_t start = 0;
    for (uint64_t runs = runs_of(stream, hosted, committer, floor + 1); runs != 0;
         runs &= runs - 1) {
        const struct run *run = &stream->fetches->runs[__builtin_ctzll(runs)];
        start = max_u64(start, run->first);
        if (run->jumped_from != 0 &&
            run->first > before + 1) { /* the note may have followed another run */
            fetched_end = min_u64(fetched_end, run->jumped_from);
        }
    }
    return (struct range){.first = max_u64(before + 1, fetched_end),
                          .last = start != 0 ? start - 1 : floor};
}

void fetches_commit(struct hosted *hosted, uint64_t committer, uint64_t before, struct buf *note)
{
    const struct stream *stream = hosted->groups->stream;
    struct group_note_view last = group_note_view(group_note(hosted->group));
    uint64_t offset = group_floor(hosted->group) + 1;
    uint64_t runs = runs_of(stream, hosted, committer, offset);
    uint64_t end = offset;
    if (last.committer == committer && before < offset && offset < last.fetched_end) {
        /* It works on what it has fetched before. A run that ends earlier is not its own. */
        runs = 0;
        for (uint64_t rest = hosted->runs.followed; rest != 0; rest &= rest - 1) {
            uint64_t run = rest & ~(rest - 1);
            runs |= lowest_end(stream->fetches, run) >= offset ? run : 0;
        }
        end = last.fetched_end;
    }
    hosted->runs =
        (struct hosted_runs){.followed = stream->fetches != NULL ? runs : 0, .idle = UINT64_MAX};
    VIEW_WRITE(note, group_note, .committer = committer,
               .fetched_end = max_u64(end, lowest_end(stream->fetches, hosted->runs.followed)));
}
