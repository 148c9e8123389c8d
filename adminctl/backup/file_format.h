/* file_format: the option --format of `stream export` and `stream import`. */
#ifndef ADMINCTL_BACKUP_FILE_FORMAT_H
#define ADMINCTL_BACKUP_FILE_FORMAT_H

enum file_format { FORMAT_JSONL, FORMAT_RAW };
#define FORMAT_WORDS "jsonl|raw"
#define FORMAT_HELP                                                                                \
    "jsonl: offset, time, payload, ID, key and headers as JSON; raw: only the payload"

#endif
