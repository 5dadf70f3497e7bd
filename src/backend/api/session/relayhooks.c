/*
 * relayhooks.c
 *	  What net calls in a metrics relay: the source of a large response, and the memory budget.
 *
 * src/backend/api/session/relayhooks.c
 */
#include "rusd.h"

#include <sys/socket.h>

#include "api/session/memory.h"
#include "relayhooks.h"

/* A waiting request keeps its headers, often with a bearer token, in blocks of 4 KiB. */
#define RELAY_MEMORY (MEMORY_FREE + RELAY_STREAMS_MAX * 12 * 1024)

static Status
relay_body_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	const RelayResponse *response = (RelayResponse *) source;

	(void) buffer;
	(void) max;
	*message =
		(NetMessage){.length = response->end - response->start + response->unread, .last = true};
	return message->length > 0 ? RUSD_OK : RUSD_END;
}

static Status
relay_body_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	RelayResponse *response = (RelayResponse *) source;
	ssize_t received;

	if (response->start < response->end)
	{
		*got = Min(max, response->end - response->start);
		memcpy(buffer, response->text + response->start, *got);
		response->start += *got;
		return RUSD_OK;
	}
	received = recv(response->backend, buffer, Min(max, response->unread), 0);
	response->is_starved = relay_must_wait(received);
	if (received <= 0)
		return response->is_starved ? RUSD_AGAIN : RUSD_IO;
	*got = (size_t) received;
	response->unread -= *got;
	return RUSD_OK;
}

static void
relay_body_close(NetSource *source)
{
	((RelayResponse *) source)->is_streaming = false;
}

void
relay_response_init(RelayResponse *response, int backend)
{
	*response = (RelayResponse){
		.source = {.pull = relay_body_pull, .close = relay_body_close, .next = relay_body_next},
		.backend = backend};
}

static bool
relay_memory_take_within(RelayMemory *memory, size_t bytes, size_t limit)
{
	if (bytes > limit - Min(limit, memory->used))
		return false;
	memory->used += bytes;
	return true;
}

static bool
relay_memory_take(MemoryBudget *budget, size_t bytes)
{
	return relay_memory_take_within((RelayMemory *) budget, bytes, RELAY_MEMORY);
}

static void
relay_memory_give(MemoryBudget *budget, size_t bytes)
{
	((RelayMemory *) budget)->used -= bytes;
}

static RelayMemory *
relay_memory_of(MemoryBudget *reserve)
{
	return (RelayMemory *) ((char *) reserve - offsetof(RelayMemory, reserve));
}

static bool
relay_reserve_take(MemoryBudget *reserve, size_t bytes)
{
	return relay_memory_take_within(relay_memory_of(reserve), bytes,
									RELAY_MEMORY + MEMORY_RESERVE(RELAY_MEMORY));
}

static void
relay_reserve_give(MemoryBudget *reserve, size_t bytes)
{
	relay_memory_of(reserve)->used -= bytes;
}

void
relay_memory_init(RelayMemory *memory)
{
	*memory = (RelayMemory){.budget = {.take = relay_memory_take,
									   .give = relay_memory_give,
									   .reserve = &memory->reserve},
							.reserve = {.take = relay_reserve_take, .give = relay_reserve_give}};
}
