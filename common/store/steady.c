/* steady: see the header. The file has two records, which are written alternately and not synced.
 * After a crash one of them is intact, and not much older than STEADY_SAVE_MS. */
#include "common/store/steady.h"

#include <fcntl.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/mem.h"
#include "common/base/uuid.h"
#include "common/store/fs.h"

enum {
    RECORD_VERSION = 1,
    RECORD_SIZE = 68,
    RECORD_STEP = 512, /* distance between the records: each is in a sector of its own */
    BOOT_ID_MAX = 64,
};

static const char FILE_NAME[] = "clock";
static const uint8_t MAGIC[4] = {'R', 'C', 'L', 'K'};

struct steady {
    const struct timesource *time;
    int fd;             /* < 0: the time is not saved */
    struct uuid boot;   /* nil: not known */
    uint64_t offset_us; /* steady_us minus the machine's counter, modulo 2^64 */
    uint64_t off_us;    /* how long the machine was off */
    uint64_t number;    /* number of the last record */
};

struct record {
    uint64_t number;
    struct uuid boot;
    uint64_t counter_us;
    uint64_t steady_us;
    uint64_t off_us;
    uint64_t real_us;
};

static struct uuid boot_read(void)
{
    struct uuid boot = {0};
    LOCAL_BUF(text);
    if (fs_read_file(AT_FDCWD, "/proc/sys/kernel/random/boot_id", BOOT_ID_MAX, &text) == 0 &&
        text.size >= UUID_TEXT_SIZE - 1) {
        /* if parsing fails, the boot ID stays nil */
        (void) uuid_parse(span_make(text.data, UUID_TEXT_SIZE - 1), &boot);
    }
    return boot;
}

static void record_put(uint8_t *at, const struct record *record)
{
    memcpy(at, MAGIC, sizeof(MAGIC));
    bytes_put_u32(at + 4, RECORD_VERSION);
    memcpy(at + 8, record->boot.bytes, 16);
    bytes_put_u64(at + 24, record->counter_us);
    bytes_put_u64(at + 32, record->steady_us);
    bytes_put_u64(at + 40, record->off_us);
    bytes_put_u64(at + 48, record->real_us);
    bytes_put_u64(at + 56, record->number);
    bytes_put_u32(at + 64, crc32c_extend(0, span_make(at, 64)));
}

static bool record_get(const uint8_t *at, struct record *ret_record)
{
    if (memcmp(at, MAGIC, sizeof(MAGIC)) != 0 || bytes_get_u32(at + 4) != RECORD_VERSION ||
        bytes_get_u32(at + 64) != crc32c_extend(0, span_make(at, 64))) {
        return false;
    }
    memcpy(ret_record->boot.bytes, at + 8, 16);
    ret_record->counter_us = bytes_get_u64(at + 24);
    ret_record->steady_us = bytes_get_u64(at + 32);
    ret_record->off_us = bytes_get_u64(at + 40);
    ret_record->real_us = bytes_get_u64(at + 48);
    ret_record->number = bytes_get_u64(at + 56);
    return true;
}

/* Load the newer of the two records. */
static bool steady_load(struct steady *self, struct record *ret_record)
{
    bool found = false;
    for (unsigned slot = 0; self->fd >= 0 && slot < 2; slot++) {
        uint8_t bytes[RECORD_SIZE];
        struct record record;
        if (fs_pread_all(NULL, self->fd, bytes, sizeof(bytes), (uint64_t) slot * RECORD_STEP) ==
                0 &&
            record_get(bytes, &record) && (!found || record.number > ret_record->number)) {
            *ret_record = record;
            found = true;
        }
    }
    return found;
}

bool steady_is_intact(int dir_fd)
{
    struct record record;
    struct steady file = {.fd = fs_open_file(NULL, dir_fd, FILE_NAME, O_RDONLY)};
    bool is_intact = steady_load(&file, &record);
    fs_close(file.fd);
    return is_intact;
}

struct steady *steady_open(int dir_fd, const struct timesource *time, bool *ret_found)
{
    struct steady *self = MEM_NEW(struct steady);
    self->time = time;
    self->fd = fs_open_file(NULL, dir_fd, FILE_NAME, O_RDWR | O_CREAT);
    self->boot = boot_read();
    uint64_t counter_us = timesource_boot_us(time);
    uint64_t real_us = timesource_real_us(time);
    struct record record = {0};
    *ret_found = steady_load(self, &record);
    self->number = record.number;
    if (!*ret_found) {
        self->offset_us = real_us - counter_us;
    } else if (!uuid_is_nil(&self->boot) && uuid_equal(&record.boot, &self->boot) &&
               counter_us >= record.counter_us) {
        self->offset_us = record.steady_us - record.counter_us;
        self->off_us = record.off_us;
    } else { /* the machine was restarted, or the data were moved to another machine */
        self->offset_us = record.steady_us - counter_us;
        self->off_us = record.off_us + (real_us > record.real_us ? real_us - record.real_us : 0);
    }
    steady_save(self);
    return self;
}

void steady_close(struct steady **self)
{
    if (*self == NULL) {
        return;
    }
    steady_save(*self);
    if ((*self)->fd >= 0) {
        /* a failed close loses at most the last record */
        (void) close((*self)->fd);
    }
    MEM_FREE(*self);
}

void steady_begin_at(struct steady *self, uint64_t known_us)
{
    uint64_t now_us = steady_us(self);
    self->offset_us += known_us - now_us;
    /* Delays use the sum of steady_us and off_us, which must not go back. So when steady_us is
     * set back, off_us grows by as much. */
    self->off_us += now_us > known_us ? now_us - known_us : 0;
    steady_save(self);
}

uint64_t steady_us(const struct steady *self)
{
    return timesource_boot_us(self->time) + self->offset_us;
}

uint64_t steady_off_us(const struct steady *self)
{
    return self->off_us;
}

void steady_save(struct steady *self)
{
    if (self->fd < 0) {
        return;
    }
    struct record record = {
        .number = ++self->number,
        .boot = self->boot,
        .counter_us = timesource_boot_us(self->time),
        .off_us = self->off_us,
        .real_us = timesource_real_us(self->time),
    };
    record.steady_us = record.counter_us + self->offset_us;
    uint8_t bytes[RECORD_SIZE];
    record_put(bytes, &record);
    struct iovec part = {bytes, sizeof(bytes)};
    /* If the disk is full, the last record stays. */
    (void) fs_pwritev_all(NULL, self->fd, &part, 1, record.number % 2 * RECORD_STEP);
}
