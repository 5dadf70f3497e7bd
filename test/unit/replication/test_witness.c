/*
 * test_witness.c
 *	  The record of a witness: its text, whom it votes for, where it lies, and how members ask for it.
 *
 * test/unit/replication/test_witness.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "replication/witness/check.h"
#include "replication/witness/store.h"
#include "replication/witness/vote.h"

#include "../fixtures/cmocka_all.h"

#define A 0x8e9e05c52164694d
#define B 0xb

static Status
read_text(const char *text, WitnessRecord *record)
{
	return witness_text_read(text, strlen(text), record);
}

static void
a_record_is_a_line_of_text(void **state)
{
	static const WitnessRecord records[] = {
		{0}, {7, A, 7}, {8, 1, 0}, {UINT64_MAX, UINT64_MAX, UINT64_MAX}};
	char text[WITNESS_TEXT_MAX];
	WitnessRecord read;

	(void) state;
	for (size_t i = 0; i < lengthof(records); i++)
	{
		uint32_t length = witness_text_write(&records[i], text);

		assert_int_equal(length, strlen(text));
		memset(&read, 0xff, sizeof(read));
		assert_int_equal(read_text(text, &read), RUSD_OK);
		assert_memory_equal(&read, &records[i], sizeof(read));
	}
	(void) witness_text_write(&records[1], text);
	assert_string_equal(text, "term=7 member=8e9e05c52164694d log-term=7");
}

/* Nobody knows what a damaged record would allow. */
static void
any_other_text_is_refused(void **state)
{
	static const char *const texts[] = {
		"",
		"term=",
		"term=7",
		"term=7 member=8e9e05c52164694d",
		"term=7 member=8e9e05c52164694d log-term=",
		"term=7 member=8e9e05c52164694d log-term=7\n",
		"term=7 member=8e9e05c52164694d log-term=7 ",
		"term=07 member=8e9e05c52164694d log-term=7",
		"term=+7 member=8e9e05c52164694d log-term=7",
		"term=-7 member=8e9e05c52164694d log-term=7",
		"term= 7 member=8e9e05c52164694d log-term=7",
		"term=7  member=8e9e05c52164694d log-term=7",
		"term=7 member=8E9E05C52164694D log-term=7",
		"term=7 member=0x8e9e05c52164694d log-term=7",
		"term=18446744073709551616 member=1 log-term=7",
		"term=7 member=1 log-term=8", /* nobody has entries of a term to come */
		"term=7 member=0 log-term=7",
		"term=0 member=1 log-term=0",
		"term=18446744073709551615 member=ffffffffffffffff log-term=18446744073709551615000",
	};
	WitnessRecord record;

	(void) state;
	for (size_t i = 0; i < lengthof(texts); i++)
		assert_int_equal(read_text(texts[i], &record), RUSD_INVALID);
	assert_int_equal(witness_text_read("term=7 member=1 log-term=7\0x", 28, &record), RUSD_INVALID);
}

static bool
votes(WitnessRecord record, uint64_t term, uint64_t member, uint64_t log_term)
{
	RaftMessage question = {
		.kind = MESSAGE_VOTE, .from = member, .term = term, .log_term = log_term};

	return witness_votes_for(&record, &question);
}

static void
the_witness_votes_for_who_has_all_that_was_acknowledged(void **state)
{
	const WitnessRecord record = {.term = 7, .member = A, .log_term = 6};

	(void) state;
	/* One vote in a term, but it may be asked for again. */
	assert_true(votes(record, 7, A, 7));
	assert_true(votes(record, 7, A, 6));
	assert_false(votes(record, 7, B, 7));
	assert_false(votes(record, 6, A, 6));
	/* B has an entry of term 7, but perhaps not the last one. */
	assert_false(votes(record, 8, B, 7));
	assert_true(votes(record, 9, B, 8));
	/* A is not a copy that ends before term 6. */
	assert_true(votes(record, 8, A, 6));
	assert_false(votes(record, 8, A, 5));
	/* A new record names nobody. */
	assert_true(votes((WitnessRecord){0}, 2, B, 1));
	assert_false(votes((WitnessRecord){0}, 2, B, 0));
}

/* [raft-31] */
static void
the_witness_follows_the_recorded_member(void **state)
{
	const WitnessRecord record = {.term = 7, .member = A, .log_term = 6};
	RaftMessage request = {
		.kind = MESSAGE_VOTE, .from = B, .term = 8, .log_term = 7, .endorser = B};

	(void) state;
	assert_false(witness_votes_for(&record, &request));
	assert_int_equal(witness_vote_response(&record, &request).endorser, A);
	request.endorser = A;
	assert_true(witness_votes_for(&record, &request));
	assert_int_equal(witness_record_after(&record, &request).member, B);
	/* A denial that no endorsement reverses names nobody, or the candidate would ask without end. */
	request.term = 7;
	assert_false(witness_votes_for(&record, &request));
	assert_int_equal(witness_vote_response(&record, &request).endorser, 0);
	request.term = 8;
	request.log_term = 5;
	assert_false(witness_votes_for(&record, &request));
	assert_int_equal(witness_vote_response(&record, &request).endorser, 0);
}

static void
an_answer_is_one_that_the_core_takes(void **state)
{
	const WitnessRecord record = {.term = 7, .member = A, .log_term = 6};
	RaftMessage question = {.kind = MESSAGE_VOTE, .from = B, .to = 0x77, .term = 9, .log_term = 7};
	RaftMessage answer = witness_vote_response(&record, &question);
	WitnessRecord next;

	(void) state;
	/* The core overlooks answers of a lower term than its own. */
	assert_int_equal(answer.kind, MESSAGE_VOTE_ANSWER);
	assert_int_equal(answer.from, 0x77);
	assert_int_equal(answer.to, B);
	assert_true(answer.reject);
	assert_int_equal(answer.term, 9);
	question.kind = MESSAGE_PRE_VOTE;
	answer = witness_vote_response(&record, &question);
	assert_int_equal(answer.kind, MESSAGE_PRE_VOTE_ANSWER);
	assert_int_equal(answer.term, 8);
	/* It learns of a higher one. */
	question.term = 5;
	assert_int_equal(witness_vote_response(&record, &question).term, 7);
	question = (RaftMessage){.kind = MESSAGE_VOTE, .from = B, .term = 9, .log_term = 8};
	answer = witness_vote_response(&record, &question);
	assert_false(answer.reject);
	assert_int_equal(answer.term, 9);
	next = witness_record_after(&record, &question);
	assert_true(next.term == 9 && next.member == B && next.log_term == 8);
	/* Who repeats a question changes nothing, although its log has grown. */
	question.log_term = 9;
	question.from = B;
	assert_int_equal(witness_record_after(&next, &question).log_term, 8);
}

/* ---- in a directory --------------------------------------------------------------------------- */

#define NAME "8e9e05c52164694d-77"

static int
make_directory(char *path)
{
	int directory;

	assert_non_null(mkdtemp(path));
	directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_true(directory >= 0);
	return directory;
}

static void
remove_directory(int directory, const char *path, uint64_t links)
{
	char name[64];

	for (uint64_t i = 1; i <= links; i++)
	{
		snprintf(name, sizeof(name), NAME "/%" PRIu64, i);
		assert_int_equal(unlinkat(directory, name, 0), 0);
	}
	assert_int_equal(unlinkat(directory, NAME, AT_REMOVEDIR), 0);
	close(directory);
	assert_int_equal(rmdir(path), 0);
}

static void
of_two_who_replace_a_record_one_wins(void **state)
{
	char path[] = "/tmp/rusd-witness-XXXXXX";
	int directory = make_directory(path);
	WitnessStored stored;
	char name[WITNESS_NAME_MAX];

	(void) state;
	witness_name(0x8e9e05c52164694d, 0x77, name);
	assert_string_equal(name, NAME);
	assert_int_equal(witness_store_read(directory, name, &stored), RUSD_OK);
	assert_int_equal(stored.number, 0);
	assert_int_equal(witness_store_replace(directory, name, 0, "first"), RUSD_OK);
	/* Whoever has not seen it cannot make another. */
	assert_int_equal(witness_store_replace(directory, name, 0, "other"), RUSD_AGAIN);
	for (uint64_t number = 1; number < 12; number++)
	{
		assert_int_equal(witness_store_replace(directory, name, number, "next"), RUSD_OK);
		assert_int_equal(witness_store_replace(directory, name, number, "late"), RUSD_AGAIN);
		/* An old listing does no harm. */
		assert_int_equal(witness_store_replace(directory, name, number / 2, "old"), RUSD_AGAIN);
		assert_int_equal(witness_store_replace(directory, name, number + 2, "lost"), RUSD_AGAIN);
		assert_int_equal(witness_store_read(directory, name, &stored), RUSD_OK);
		assert_int_equal(stored.number, number + 1);
		assert_string_equal(stored.text, "next");
	}
	remove_directory(directory, path, 12);
}

static void
a_dry_run_detects_a_read_only_directory(void **state)
{
	char path[] = "/tmp/rusd-witness-XXXXXX";
	uid_t user = geteuid();
	Status writable, read_only;
	int directory;

	(void) state;
	if (user == 0 && seteuid(65534) != 0)
		skip(); /* root ignores permissions */
	directory = make_directory(path);
	assert_int_equal(witness_store_replace(directory, NAME, 0, "first"), RUSD_OK);
	writable = witness_store_replace(directory, NAME, WITNESS_DRY_RUN, "next");
	assert_int_equal(fchmodat(directory, NAME, 0500, 0), 0);
	read_only = witness_store_replace(directory, NAME, WITNESS_DRY_RUN, "next");
	assert_int_equal(fchmodat(directory, NAME, 0700, 0), 0);
	assert_int_equal(seteuid(user), 0);
	assert_int_equal(writable, RUSD_AGAIN);
	assert_int_equal(read_only, RUSD_IO);
	remove_directory(directory, path, 1);
}

static void
what_cannot_be_read_is_no_record(void **state)
{
	char path[] = "/tmp/rusd-witness-XXXXXX";
	char text[WITNESS_TEXT_MAX + 1];
	int directory = make_directory(path);
	WitnessStored stored;

	(void) state;
	memset(text, 'x', sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	assert_int_equal(witness_store_replace(directory, NAME, 0, "good"), RUSD_OK);
	/* Files of others do not matter. */
	assert_int_equal(symlinkat("0", directory, NAME "/03"), 0);
	assert_int_equal(symlinkat("0", directory, NAME "/.nfs7"), 0);
	assert_int_equal(witness_store_read(directory, NAME, &stored), RUSD_OK);
	assert_int_equal(stored.number, 1);
	assert_int_equal(symlinkat(text, directory, NAME "/2"), 0);
	assert_int_equal(witness_store_read(directory, NAME, &stored), RUSD_DAMAGED);
	assert_int_equal(unlinkat(directory, NAME "/2", 0), 0);
	assert_int_equal(mkdirat(directory, NAME "/2", 0700), 0);
	assert_int_equal(witness_store_read(directory, NAME, &stored), RUSD_IO);
	assert_int_equal(unlinkat(directory, NAME "/2", AT_REMOVEDIR), 0);
	assert_int_equal(unlinkat(directory, NAME "/03", 0), 0);
	assert_int_equal(unlinkat(directory, NAME "/.nfs7", 0), 0);
	remove_directory(directory, path, 1);
}

/* ---- as messages ------------------------------------------------------------------------------- */

static void
what_is_asked_and_answered_arrives(void **state)
{
	static const WitnessRequest requests[] = {
		{.name = NAME},
		{.name = NAME, .replaces = true, .text = "term=0 member=0 log-term=0"},
		{.name = "ffffffffffffffff-ffffffffffffffff",
		 .replaces = true,
		 .number = INT64_MAX,
		 .text = "term=7 member=1 log-term=7"}};
	static const WitnessReply replies[] = {
		{.stored = {0}},
		{.stored = {.number = 5, .text = "x"}},
		{.has_replaced = true, .stored = {.number = 6}},
	};
	uint8_t message[WITNESS_MESSAGE_MAX];

	(void) state;
	for (size_t i = 0; i < lengthof(requests); i++)
	{
		const WitnessRequest *request = &requests[i];
		size_t length = witness_request_write(request, message);
		WitnessRequest read;

		assert_int_equal(
			witness_request_read(witness_request_path(request), (Bytes){message, length}, &read),
			RUSD_OK);
		assert_memory_equal(&read, request, sizeof(read));
		for (size_t j = 0; j < lengthof(replies); j++)
		{
			WitnessReply answer;

			if (replies[j].has_replaced && !request->replaces)
				continue;
			length = witness_reply_write(&replies[j], request, message);
			assert_int_equal(witness_reply_read((Bytes){message, length}, request, &answer),
							 RUSD_OK);
			assert_int_equal(answer.has_replaced, replies[j].has_replaced);
			assert_int_equal(answer.stored.number, replies[j].stored.number);
			assert_string_equal(answer.stored.text,
								answer.has_replaced ? request->text : replies[j].stored.text);
		}
	}
}

/* A witness is no store for others. */
static void
a_witness_answers_no_other_request(void **state)
{
	const WitnessRequest request = {.name = NAME, .replaces = true, .number = 3, .text = "x"};
	uint8_t message[WITNESS_MESSAGE_MAX + 1];
	size_t length = witness_request_write(&request, message);
	const char *path = witness_request_path(&request);
	WitnessRequest read;

	(void) state;
	assert_int_equal(
		witness_request_read("/etcdserverpb.KV/Range", (Bytes){message, length}, &read),
		RUSD_INVALID);
	assert_int_equal(witness_request_read("/etcdserverpb.KV/Put", (Bytes){message, length}, &read),
					 RUSD_INVALID);
	for (size_t i = 0; i < length; i++)
		assert_int_equal(witness_request_read(path, (Bytes){message, i}, &read), RUSD_INVALID);
	/* Another field, of number 15, at the end. */
	memcpy(message + length, "\x78\x01", 2);
	assert_int_equal(witness_request_read(path, (Bytes){message, length + 2}, &read), RUSD_INVALID);
	/* Another key. */
	assert_int_equal(witness_request_read("/etcdserverpb.KV/Range",
										  (Bytes){(const uint8_t *) "\x0a\x01k", 3}, &read),
					 RUSD_INVALID);
}

/* ---- a talk ------------------------------------------------------------------------------------ */

/* What a witness does with a request. */
static WitnessReply
keep(WitnessStored *stored, const WitnessRequest *request)
{
	WitnessReply reply = {0};

	if (request->replaces && request->number == stored->number)
	{
		stored->number++;
		memcpy(stored->text, request->text, sizeof(stored->text));
		reply.has_replaced = true;
	}
	reply.stored = *stored;
	return reply;
}

/* Returns the number of round trips.  *answer stays as it is if there is none. */
static int
talk_to(WitnessVote *talk, WitnessStored *stored, const RaftMessage *question, RaftMessage *answer,
		Status *status)
{
	WitnessRequest request;
	int trips = 0;

	witness_vote_begin(talk, question, &request);
	do
	{
		WitnessReply reply = keep(stored, &request);

		*status = witness_vote_step(talk, &reply, &request, answer);
		trips++;
	} while (*status == RUSD_AGAIN);
	return trips;
}

static void
a_vote_takes_one_round_trip(void **state)
{
	WitnessVote talk = {.name = NAME};
	WitnessStored stored = {.number = 1, .text = "term=0 member=0 log-term=0"};
	RaftMessage question = {.kind = MESSAGE_PRE_VOTE, .from = A, .term = 3, .log_term = 2};
	RaftMessage answer;
	Status status;

	(void) state;
	assert_int_equal(talk_to(&talk, &stored, &question, &answer, &status), 1);
	assert_int_equal(status, RUSD_OK);
	assert_false(answer.reject);
	assert_string_equal(stored.text, "term=0 member=0 log-term=0");
	question.kind = MESSAGE_VOTE;
	assert_int_equal(talk_to(&talk, &stored, &question, &answer, &status), 1);
	assert_int_equal(answer.kind, MESSAGE_VOTE_ANSWER);
	assert_false(answer.reject);
	assert_string_equal(stored.text, "term=3 member=8e9e05c52164694d log-term=2");
	/* A repeated question only looks whether the vote is still there. */
	assert_int_equal(talk_to(&talk, &stored, &question, &answer, &status), 1);
	assert_false(answer.reject);
	assert_int_equal(stored.number, 2);
}

/* Both have seen the same record.  Who comes later sees the vote of the other one. */
static void
of_two_who_ask_at_once_one_is_refused(void **state)
{
	WitnessVote talks[2] = {{.name = NAME}, {.name = NAME}};
	WitnessStored stored = {.number = 7, .text = "term=0 member=0 log-term=0"};
	RaftMessage questions[2] = {{.kind = MESSAGE_VOTE, .from = A, .term = 3, .log_term = 2},
								{.kind = MESSAGE_VOTE, .from = B, .term = 3, .log_term = 2}};
	WitnessRequest requests[2];
	WitnessReply reply;
	RaftMessage answer;

	(void) state;
	talks[0].known = talks[1].known = stored;
	for (int i = 0; i < 2; i++)
	{
		witness_vote_begin(&talks[i], &questions[i], &requests[i]);
		assert_true(requests[i].replaces);
	}
	for (int i = 0; i < 2; i++)
	{
		reply = keep(&stored, &requests[i]);
		assert_int_equal(witness_vote_step(&talks[i], &reply, &requests[i], &answer), RUSD_OK);
		assert_int_equal(answer.reject, i == 1);
	}
}

static void
a_witness_without_its_record_does_not_vote(void **state)
{
	WitnessVote talk = {.name = NAME};
	WitnessStored stored = {0};
	RaftMessage question = {.kind = MESSAGE_VOTE, .from = A, .term = 3, .log_term = 2};
	RaftMessage answer;
	Status status;

	(void) state;
	(void) talk_to(&talk, &stored, &question, &answer, &status);
	assert_int_equal(status, RUSD_NOT_FOUND);
	assert_int_equal(stored.number, 0);
	stored = (WitnessStored){.number = 4, .text = "something else"};
	(void) talk_to(&talk, &stored, &question, &answer, &status);
	assert_int_equal(status, RUSD_DAMAGED);
	assert_int_equal(stored.number, 4);
}

/* ---- creation, confirmation and fencing -------------------------------------------------------- */

#define WITNESS_ID 0x77

/* A directory or server.  The witness record is requested first, so it is records[0]. */
typedef struct Storage
{
	bool is_read_only;
	char names[4][WITNESS_NAME_MAX];
	WitnessStored records[4];
} Storage;

static const RaftConfiguration pair = {
	.index = 3,
	.member_count = 3,
	.members = {{A, 0}, {B, 0}, {WITNESS_ID, MEMBER_WITNESS | MEMBER_LEARNER}}};
static const RaftMessage to_learner = {.kind = MESSAGE_PRE_VOTE, .to_learner = true};

static WitnessCheck
new_check(uint64_t member_id, bool may_create)
{
	WitnessCheck check = {.cluster_id = 1, .witness_id = WITNESS_ID, .member_id = member_id};

	(void) witness_check_admits(&check,
								&(RaftMessage){.to_learner = true, .may_create = may_create});
	return check;
}

static void
step_check(WitnessCheck *check, Storage *storage)
{
	WitnessReply reply;
	size_t i = 0;

	if (check->request.replaces && storage->is_read_only)
	{
		witness_check_failed(check, true);
		return;
	}
	while (*storage->names[i] != '\0' && strcmp(storage->names[i], check->request.name) != 0)
		i++;
	memcpy(storage->names[i], check->request.name, WITNESS_NAME_MAX);
	reply = keep(&storage->records[i], &check->request);
	witness_check_take(check, &reply);
}

static WitnessHealth
run_check(WitnessCheck *check, Storage *storage)
{
	for (witness_check_begin(check, &pair); check->step != CHECK_IDLE;)
		step_check(check, storage);
	return check->health;
}

/* [witness-2] */
static void
the_record_is_created_once(void **state)
{
	WitnessCheck a = new_check(A, true), b = new_check(B, false);
	Storage share = {.is_read_only = true}, unmounted = {0};

	(void) state;
	assert_int_equal(run_check(&b, &unmounted), WITNESS_MISSING);
	assert_int_equal(run_check(&a, &share), WITNESS_READ_ONLY);
	share.is_read_only = false;
	assert_int_equal(run_check(&a, &share), WITNESS_USABLE);
	assert_string_equal(share.records[0].text, "term=0 member=0 log-term=0");
	assert_int_equal(run_check(&a, &unmounted), WITNESS_MISSING);
	/* A request without a reply may have succeeded. */
	a = new_check(A, true);
	witness_check_begin(&a, &pair);
	step_check(&a, &unmounted);
	assert_int_equal(a.step, CHECK_CREATE);
	witness_check_failed(&a, false);
	assert_int_equal(run_check(&a, &unmounted), WITNESS_MISSING);
}

/* [witness-5] */
static void
promotion_needs_every_confirmation(void **state)
{
	WitnessCheck a = new_check(A, true), b = new_check(B, true);
	Storage share = {0}, other = {0};
	RaftConfiguration changed = pair;
	uint64_t number;

	(void) state;
	/* Two records, as older versions could create them. */
	assert_int_equal(run_check(&b, &other), WITNESS_USABLE);
	assert_int_equal(run_check(&a, &share), WITNESS_USABLE);
	assert_true(a.unconfirmed == B && b.unconfirmed == A);
	assert_false(witness_check_admits(&a, &to_learner));
	assert_true(witness_check_admits(&a, &(RaftMessage){.kind = MESSAGE_VOTE}));
	share.is_read_only = true;
	assert_int_equal(run_check(&b, &share), WITNESS_READ_ONLY);
	share.is_read_only = false;
	assert_int_equal(run_check(&a, &share), WITNESS_USABLE);
	assert_false(witness_check_admits(&a, &to_learner));
	assert_int_equal(run_check(&b, &share), WITNESS_USABLE);
	number = share.records[0].number;
	assert_int_equal(run_check(&a, &share), WITNESS_USABLE);
	assert_true(witness_check_admits(&a, &to_learner));
	assert_int_equal(share.records[0].number, number); /* later checks write nothing */
	changed.index++;
	witness_check_begin(&a, &changed);
	assert_false(witness_check_admits(&a, &to_learner));
}

static void
a_check_keeps_a_concurrent_write(void **state)
{
	static const WitnessStored writes[] = {{2, "term=3 member=1 log-term=2"}, {2, "fenced"}};

	(void) state;
	for (size_t i = 0; i < lengthof(writes); i++)
	{
		WitnessCheck check = new_check(A, true);
		Storage share = {0};

		for (witness_check_begin(&check, &pair); check.step != CHECK_UPDATE;)
			step_check(&check, &share);
		share.records[0] = writes[i];
		while (check.step != CHECK_IDLE)
			step_check(&check, &share);
		assert_string_equal(share.records[0].text, writes[i].text);
		assert_int_equal(check.health, i == 0 ? WITNESS_USABLE : WITNESS_FENCED);
	}
}

/* [witness-6] */
static void
only_a_written_fence_counts(void **state)
{
	WitnessStored stored = {0};
	WitnessRequest request = {.name = NAME};
	WitnessReply reply = keep(&stored, &request);
	WitnessVote talk = {.name = NAME};
	RaftMessage answer, question = {.kind = MESSAGE_VOTE, .from = A, .term = 9, .log_term = 8};
	Status status;

	(void) state;
	assert_int_equal(witness_fence_take(&reply, &request), RUSD_NOT_FOUND);
	stored = (WitnessStored){1, "term=0 member=0 log-term=0"};
	reply = keep(&stored, &request);
	assert_int_equal(witness_fence_take(&reply, &request), RUSD_AGAIN);
	/* A vote comes between the read and the write. */
	(void) talk_to(&talk, &stored, &question, &answer, &status);
	reply = keep(&stored, &request);
	assert_int_equal(witness_fence_take(&reply, &request), RUSD_AGAIN);
	reply = keep(&stored, &request);
	assert_int_equal(witness_fence_take(&reply, &request), RUSD_OK);
	question.term++;
	(void) talk_to(&talk, &stored, &question, &answer, &status);
	assert_int_equal(status, RUSD_DAMAGED);
	assert_string_equal(stored.text, "fenced");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_record_is_a_line_of_text),
		cmocka_unit_test(any_other_text_is_refused),
		cmocka_unit_test(the_witness_votes_for_who_has_all_that_was_acknowledged),
		cmocka_unit_test(the_witness_follows_the_recorded_member),
		cmocka_unit_test(an_answer_is_one_that_the_core_takes),
		cmocka_unit_test(of_two_who_replace_a_record_one_wins),
		cmocka_unit_test(a_dry_run_detects_a_read_only_directory),
		cmocka_unit_test(what_cannot_be_read_is_no_record),
		cmocka_unit_test(what_is_asked_and_answered_arrives),
		cmocka_unit_test(a_witness_answers_no_other_request),
		cmocka_unit_test(a_vote_takes_one_round_trip),
		cmocka_unit_test(of_two_who_ask_at_once_one_is_refused),
		cmocka_unit_test(a_witness_without_its_record_does_not_vote),
		cmocka_unit_test(the_record_is_created_once),
		cmocka_unit_test(promotion_needs_every_confirmation),
		cmocka_unit_test(a_check_keeps_a_concurrent_write),
		cmocka_unit_test(only_a_written_fence_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
