/* allowance: see the header. Owns nothing. Must never stay small because of a delay that no queue
 * causes. */
#include "frontd/stream/allowance.h"

#include "common/base/minmax.h"

enum {
    FIRST_BYTES = 1 << 20,
    BYTES_MIN = 512 << 10, /* busy cores delay answers, too, and less would not help then */
    BYTES_MAX = 256 << 20,
    LIGHT_US = 10000000, /* so long a light client is expected back */
    SPAN_US = 10000000,
    FIXED_BYTES = 256 << 10, /* most disks write about so much in the time of an empty sync */
    PERIOD_US_MIN = 1 << 18, /* between two probes */
    PERIOD_PROBES = 100,
    TOOK_US_MAX = 1000000,
};

struct goal { /* the longest of these three */
    uint64_t least_us;
    uint64_t times_fixed;      /* so that syncing is a small part of a round */
    uint64_t percent_of_probe; /* so that no stage on the way runs out of work */
};

static const struct goal with_light_clients = {7000, 10, 150};
static const struct goal without_light_clients = {30000, 24, 400};

static uint64_t lower_of(const uint64_t pair[2])
{
    return min_u64(min_u64(pair[0], pair[1]), TOOK_US_MAX);
}

static void least_time_note(struct least_time *self, uint64_t us, uint64_t now_us)
{
    if (now_us >= self->span_ends_us) {
        *self =
            (struct least_time){{us, self->span_ends_us != 0 ? self->us[0] : us}, now_us + SPAN_US};
    }
    self->us[0] = min_u64(self->us[0], us);
}

void allowances_note_client(struct allowances *self, uint64_t client, bool is_light,
                            uint64_t now_us)
{
    if (is_light) {
        self->light_client = client;
        self->light_until_us = now_us + LIGHT_US;
    } else if (client == self->light_client) { /* that was only the start of its burst */
        self->light_until_us = 0;
    }
}

void allowance_init(struct allowance *self, struct allowances *all)
{
    *self = (struct allowance){.all = all, .bytes = FIRST_BYTES};
}

void allowance_note_answer(struct allowance *self, uint64_t bytes, uint64_t took_us,
                           uint64_t now_us)
{
    least_time_note(&self->all->fixed, took_us * FIXED_BYTES / (FIXED_BYTES + bytes), now_us);
}

void allowance_note_probe(struct allowance *self, uint64_t took_us)
{
    self->probe_us[1] = self->probe_us[0];
    self->probe_us[0] = took_us;
}

static uint64_t goal_us(const struct allowance *self, uint64_t now_us)
{
    struct goal goal =
        now_us < self->all->light_until_us ? with_light_clients : without_light_clients;
    return max_u64(max_u64(goal.least_us, goal.times_fixed * lower_of(self->all->fixed.us)),
                   goal.percent_of_probe * lower_of(self->probe_us) / 100);
}

/* The answers of one flight move the allowance about a third of the way to what fits. */
void allowance_adjust(struct allowance *self, uint64_t bytes, uint64_t flight_bytes,
                      uint64_t took_us, uint64_t now_us)
{
    uint64_t goal = goal_us(self, now_us);
    uint64_t fits = min_u64(flight_bytes * goal / max_u64(took_us, 1), BYTES_MAX);
    if (fits > self->bytes) {
        self->bytes += (fits - self->bytes) * bytes / 2 / max_u64(flight_bytes, self->bytes);
    } else if (took_us > goal) {
        self->bytes -= (self->bytes - fits) * bytes / 2 / flight_bytes;
        self->bytes = max_u64(self->bytes, BYTES_MIN);
    }
}

/* Periods are powers of two, so a long one begins when the shorter ones of other frontds do. */
bool allowance_wants_probe(struct allowance *self, uint64_t wall_us)
{
    uint64_t period_us = PERIOD_US_MIN;
    while (period_us < PERIOD_PROBES * lower_of(self->probe_us)) {
        period_us *= 2;
    }
    bool is_due = wall_us / period_us == self->asked_wall_us / period_us + 1;
    self->asked_wall_us = wall_us;
    return is_due;
}
