/* working_room: the disk space that a full journal keeps for *moves*. A move is an entry that takes
 * the place of other records, such as a job's result, a timer's run or a dead letter. Pure.
 *
 * The journal frees space one file at a time, and never frees the file that it writes. So moves
 * must fill more than two files before the first space comes back. They cannot use the reserve
 * file: it is too small, and the owner borrows it to free old files (journal_lend). */
#ifndef COMMON_STORE_WORKING_ROOM_H
#define COMMON_STORE_WORKING_ROOM_H

#include "common/store/journal.h"

/* The value of journal_options.working_bytes for a disk of this size. A small disk gets less, so
 * that publishers keep three journal files. */
uint64_t working_room_bytes(const struct journal_options *options, uint64_t disk_bytes);

/* May a move of `bytes` be written if the journal's files have `room_bytes` left? A quarter of the
 * newest file stays for acknowledgements, and for moves that other nodes have already sent. */
bool working_room_takes(uint64_t room_bytes, uint64_t newest_file_bytes, uint64_t bytes);

#endif
