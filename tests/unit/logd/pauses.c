/* pauses: see the header. Takes the place of common/base/clock.c. */
#include "tests/unit/logd/pauses.h"

#include <pthread.h>
#include <time.h>

#include "common/base/clock.h"

enum { STEP_US_MAX = 20000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool is_hiding;
static uint64_t last_us;
static uint64_t hidden_us;

static uint64_t read_us(clockid_t id)
{
    struct timespec now;
    (void) clock_gettime(id, &now);
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

void pauses_hide(bool hides)
{
    pthread_mutex_lock(&lock);
    is_hiding = hides;
    last_us = read_us(CLOCK_MONOTONIC);
    pthread_mutex_unlock(&lock);
}

uint64_t clock_now_us(void)
{
    pthread_mutex_lock(&lock);
    uint64_t now_us = read_us(CLOCK_MONOTONIC);
    if (is_hiding && now_us > last_us + STEP_US_MAX) {
        hidden_us += now_us - last_us - STEP_US_MAX;
    }
    last_us = now_us;
    now_us -= hidden_us;
    pthread_mutex_unlock(&lock);
    return now_us;
}

uint64_t clock_real_us(void)
{
    return read_us(CLOCK_REALTIME);
}

static uint64_t on_monotonic(void *ud)
{
    (void) ud;
    return clock_now_us();
}

static uint64_t on_real(void *ud)
{
    (void) ud;
    return clock_real_us();
}

static uint64_t on_boot(void *ud)
{
    (void) ud;
    return read_us(CLOCK_BOOTTIME);
}

const struct timesource *timesource_system(void)
{
    static const struct timesource source = {on_monotonic, on_real, NULL, on_boot};
    return &source;
}
