/* libraries: which codecs a consumer can read, by the name of its library. No I/O. */
#ifndef FRONTD_KAFKA_CORE_LIBRARIES_H
#define FRONTD_KAFKA_CORE_LIBRARIES_H

#include <stdbool.h>
#include <stdint.h>

/* `setting` is kafka.fetch_codecs. */
bool kafka_libraries_are_valid(const char *setting);
/* The bits for Read.packed_codecs. `library` is empty if the client has not named it. */
uint32_t kafka_library_codecs(const char *setting, const char *library, int fetch_version);

#endif
