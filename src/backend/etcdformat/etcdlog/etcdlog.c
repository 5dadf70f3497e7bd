/*
 * etcdlog.c
 *	  Reads the WAL of a stopped etcd member from mapped files.
 *
 * A WAL file is a sequence of frames.  Each has a length, whose highest byte encodes the padding,
 * and a message with type, CRC and data.  The CRC is cumulative over the whole WAL, and each file
 * begins with its current value.  Files are preallocated, so zeros follow the last frame.
 *
 * A new leader may overwrite entries, so an entry truncates the Raft log at its own index.
 *
 * src/backend/etcdformat/etcdlog/etcdlog.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/crc32c.h"
#include "base/utils/array.h"
#include "base/utils/reason.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/etcdlog/etcdlog.h"

/* etcd relies on atomic sector writes. */
#define SECTOR_BYTES 512

/* The record types of etcd's package walpb. */
enum
{
	RECORD_METADATA = 1,
	RECORD_ENTRY,
	RECORD_HARD_STATE,
	RECORD_CRC,
	RECORD_SNAPSHOT
};

typedef struct EtcdLogFile
{
	struct EtcdLogFile *next;
	Bytes bytes;
} EtcdLogFile;

#define etcdlog_fail(log, status, ...)                                                             \
	status_because(status, (log)->message, sizeof((log)->message), __VA_ARGS__)

/* ---- records ---- */

/*
 * A protobuf message.  numbers[n] is the value of field n.  `bytes` is the last string or message
 * among the fields.
 */
typedef struct Message
{
	uint64_t numbers[5];
	Bytes bytes;
} Message;

static bool
decode_message(Bytes bytes, Message *message)
{
	RecordField field;
	Status status;

	*message = (Message){.bytes = {0}};
	while ((status = record_next(&bytes, &field)) == RUSD_OK)
	{
		if (field.bytes.data != NULL)
			message->bytes = field.bytes;
		else if (field.number < lengthof(message->numbers))
			message->numbers[field.number] = field.value;
	}
	return status == RUSD_END;
}

/* The message is a raftpb.Entry: type, term, index, data. */
static Status
add_entry(EtcdLog *log, const Message *message)
{
	EtcdEntry entry = {.kind = (uint32_t) message->numbers[1],
					   .term = message->numbers[2],
					   .index = message->numbers[3],
					   .data = message->bytes};
	/*
	 * No entry is missing before the first one, because read_files() begins with a file whose first
	 * entry is at most `applied` + 1.
	 */
	uint64_t previous = log->last != 0 ? log->last : log->applied;

	/* Only a Raft snapshot from another member may leave a gap, and the entry must follow it. */
	if (entry.index > previous + 1 && entry.index != log->state + 1)
		return etcdlog_fail(log, RUSD_DAMAGED, "entry %" PRIu64 " follows entry %" PRIu64,
							entry.index, previous);
	if (entry.index > previous + 1)
		log->count = 0;
	log->last = entry.index;
	if (entry.index <= log->applied)
	{
		log->count = 0;
		return RUSD_OK;
	}
	if (log->count > 0 && entry.index >= log->entries[0].index)
		log->count = (size_t) (entry.index - log->entries[0].index);
	else
		log->count = 0;
	if (!array_reserve(log->entries, log->capacity, log->count + 1))
		return etcdlog_fail(log, RUSD_NO_MEMORY, "out of memory for WAL entries");
	log->entries[log->count++] = entry;
	return RUSD_OK;
}

static Status
apply_record(EtcdLog *log, uint64_t type, Bytes data)
{
	Message message;

	if (!decode_message(data, &message))
		return etcdlog_fail(log, RUSD_DAMAGED, "a record after entry %" PRIu64 " cannot be decoded",
							log->last);
	switch (type)
	{
		case RECORD_METADATA: /* the fields of etcdserverpb.Metadata are NodeID and ClusterID */
			log->member_id = message.numbers[1];
			log->cluster_id = message.numbers[2];
			return RUSD_OK;
		case RECORD_ENTRY:
			return add_entry(log, &message);
		case RECORD_HARD_STATE: /* the fields of raftpb.HardState are term, vote and commit */
			log->term = message.numbers[1];
			log->committed = message.numbers[3];
			return RUSD_OK;
		case RECORD_SNAPSHOT: /* the fields of walpb.Snapshot are index and term */
			log->state = Max(log->state, message.numbers[1]);
			return RUSD_OK;
		default:
			return etcdlog_fail(log, RUSD_DAMAGED, "a record has the unknown type %" PRIu64, type);
	}
}

/* ---- frames ---- */

/*
 * Field 1 of the frame's message is the record type, and field 2 the CRC.  Returns RUSD_DAMAGED
 * with an empty log->message if the frame is malformed or fails its CRC, as after a torn write.
 */
static Status
read_frame(EtcdLog *log, Bytes frame)
{
	Message message;

	if (!decode_message(frame, &message))
		return RUSD_DAMAGED;
	if (message.numbers[1] == RECORD_CRC)
	{
		if (log->has_crc && log->crc != message.numbers[2])
			return RUSD_DAMAGED;
		log->crc = (uint32_t) message.numbers[2];
		log->has_crc = true;
		return RUSD_OK;
	}
	if (crc32c(log->crc, message.bytes.data, message.bytes.length) != message.numbers[2])
		return RUSD_DAMAGED;
	log->crc = (uint32_t) message.numbers[2];
	return apply_record(log, message.numbers[1], message.bytes);
}

/* A torn write leaves at least one sector unwritten, which reads as zeros. */
static bool
is_torn_write(Bytes file, uint64_t begin, uint64_t end)
{
	static const uint8_t zeros[SECTOR_BYTES];

	Assert(begin <= end && end <= file.length);
	for (uint64_t at = begin; at < end;)
	{
		uint64_t next = Min(end, at / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES);

		if (memcmp(file.data + at, zeros, next - at) == 0)
			return true;
		at = next;
	}
	return false;
}

Status
etcdlog_read_segment(EtcdLog *log, Bytes file, bool is_last)
{
	uint64_t head;

	for (uint64_t at = 0; file.length - at >= sizeof(head);)
	{
		uint64_t begin = at + sizeof(head);
		uint64_t length;
		uint64_t padding;
		bool is_complete;
		Status status = RUSD_DAMAGED;

		memcpy(&head, file.data + at, sizeof(head));
		if (head == 0)
			return RUSD_OK;
		length = head & (UINT64_MAX >> 8);
		padding = head >> 63 != 0 ? head >> 56 & 7 : 0;
		is_complete = length + padding <= file.length - begin;
		log->message[0] = '\0';
		if (is_complete)
			status = read_frame(log, (Bytes){file.data + begin, length});
		if (status != RUSD_OK && log->message[0] != '\0')
			return status;
		if (status != RUSD_OK && is_last &&
			(!is_complete || is_torn_write(file, begin, begin + length)))
			return RUSD_OK;
		if (status != RUSD_OK)
			return etcdlog_fail(log, status, "the record after entry %" PRIu64 " is corrupt",
								log->last);
		at = begin + length + padding;
	}
	return RUSD_OK;
}

/* ---- files ---- */

/* The name is SEQUENCE-INDEX.wal, both with 16 hex digits. */
static bool
parse_segment_name(const char *name, uint64_t *index)
{
	uint64_t sequence;
	int end = 0;

	return sscanf(name, "%16" SCNx64 "-%16" SCNx64 ".wal%n", &sequence, index, &end) == 2 &&
		   end > 0 && name[end] == '\0';
}

static int
is_segment(const struct dirent *entry)
{
	return parse_segment_name(entry->d_name, &(uint64_t){0}) &&
		   strcmp(entry->d_name, ETCDLOG_FENCE) != 0;
}

/* An empty file is an error, because etcd never leaves one. */
static Status
map_segment(EtcdLog *log, const char *path, Bytes *bytes)
{
	EtcdLogFile *file = malloc(sizeof(*file));
	/* Without O_NONBLOCK, open() would wait for a writer if the file is a pipe. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	struct stat st = {.st_size = 0};
	void *mapping = MAP_FAILED;

	if (file != NULL && fd >= 0 && fstat(fd, &st) == 0)
		mapping = mmap(NULL, (size_t) st.st_size, PROT_READ, MAP_SHARED, fd, 0);
	if (mapping == MAP_FAILED)
		(void) etcdlog_fail(log, RUSD_IO, "could not read %s: %s", path, strerror(errno));
	if (fd >= 0)
		close(fd);
	if (mapping == MAP_FAILED)
	{
		free(file);
		return RUSD_IO;
	}
	*bytes = (Bytes){mapping, (size_t) st.st_size};
	*file = (EtcdLogFile){.next = log->files, .bytes = *bytes};
	log->files = file;
	return RUSD_OK;
}

/* Reads only the files that may hold entries after log->applied. */
static Status
read_files(EtcdLog *log, const char *wal_dir, struct dirent **names, int count)
{
	int first = count - 1;
	uint64_t index = 0;
	Status status = RUSD_OK;

	while (first >= 0 && parse_segment_name(names[first]->d_name, &index) &&
		   index > log->applied + 1)
		first--;
	if (count <= 0)
		return etcdlog_fail(log, RUSD_IO, "%s: no etcd WAL files found", wal_dir);
	if (first < 0)
		return etcdlog_fail(log, RUSD_DAMAGED,
							"%s: the WAL does not reach back to the database's entry %" PRIu64,
							wal_dir, log->applied);
	for (int i = first; i < count && status == RUSD_OK; i++)
	{
		char path[PATH_MAX];
		Bytes bytes;

		(void) snprintf(path, sizeof(path), "%s/%s", wal_dir, names[i]->d_name);
		status = map_segment(log, path, &bytes);
		if (status != RUSD_OK)
			break;
		status = etcdlog_read_segment(log, bytes, i == count - 1);
		/* Only the last few entries are read again. */
		(void) madvise((void *) (uintptr_t) bytes.data, bytes.length, MADV_DONTNEED);
	}
	return status;
}

void
etcdlog_begin(EtcdLog *log, uint64_t applied)
{
	*log = (EtcdLog){.applied = applied};
}

Status
etcdlog_open(EtcdLog *log, const char *wal_dir, uint64_t applied)
{
	struct dirent **names = NULL;
	int count;
	Status status;

	etcdlog_begin(log, applied);
	count = scandir(wal_dir, &names, is_segment, alphasort);
	status = count < 0 ? etcdlog_fail(log, RUSD_IO, "%s: %s", wal_dir, strerror(errno))
					   : read_files(log, wal_dir, names, count);
	for (int i = 0; i < count; i++)
		free(names[i]);
	free(names);
	if (status != RUSD_OK)
		etcdlog_close(log);
	return status;
}

void
etcdlog_close(EtcdLog *log)
{
	while (log->files != NULL)
	{
		EtcdLogFile *file = log->files;

		log->files = file->next;
		(void) munmap((void *) (uintptr_t) file->bytes.data, file->bytes.length);
		free(file);
	}
	free(log->entries);
	log->entries = NULL;
	log->count = 0;
}
