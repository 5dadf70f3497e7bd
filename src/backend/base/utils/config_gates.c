/*
 * config_gates.c
 *	  --feature-gates.
 *
 * src/backend/base/utils/config_gates.c
 */
#include "rusd.h"

#include "base/utils/log.h"
#include "config_int.h"

typedef struct Gate
{
	const char *name;
	bool by_default;
	/* the gate of all gates of its kind, AllAlpha or AllBeta; NULL for these two */
	const char *all;
	const char *note; /* why switching this gate has no effect, or "" if it has an effect */
} Gate;

static const Gate gates[] = {
	{"AllAlpha", false, NULL, ""},
	{"AllBeta", false, NULL, ""},
	{"StopGRPCServiceOnDefrag", false, "AllAlpha", "members keep serving during defragmentation"},
	{"InitialCorruptCheck", false, "AllAlpha", ""},
	{"CompactHashCheck", false, "AllAlpha", ""},
	{"TxnModeWriteWithSharedBuffer", true, "AllBeta",
	 "transactions read the tree that they write; there is no buffer to share or copy"},
	{"LeaseCheckpoint", true, "AllAlpha", ""},
	{"LeaseCheckpointPersist", false, "AllAlpha", "lease checkpoints are always persisted"},
	{"SetMemberLocalAddr", false, "AllAlpha", ""},
	{"FastLeaseKeepAlive", true, "AllBeta", ""},
	{"PriorityRequest", false, "AllAlpha", "the leader revokes expired leases under any load"},
};

static const Gate *
find_gate(const char *name, size_t length)
{
	for (size_t i = 0; i < lengthof(gates); i++)
	{
		if (strlen(gates[i].name) == length && memcmp(gates[i].name, name, length) == 0)
			return &gates[i];
	}
	return NULL;
}

/* Reads an item of a list like "Name=true,Other=false". */
static const Gate *
take_gate(const char *item, size_t length, bool *value, char error[CONFIG_ERROR_SIZE])
{
	/* The same words as in Go, in upper or lower case. */
	static const char *const words[] = {"false", "true", "f", "t", "0", "1"};
	const char *equals = memchr(item, '=', length);
	size_t name_length = equals != NULL ? (size_t) (equals - item) : length;
	size_t word_length = equals != NULL ? length - name_length - 1 : 0;
	const char *name = text_trim(item, &name_length);
	const char *word = equals != NULL ? text_trim(equals + 1, &word_length) : "";
	const Gate *gate = find_gate(name, name_length);

	if (gate == NULL)
		(void) refuse(error, "unrecognized feature gate: %.*s", (int) name_length, name);
	else if (equals == NULL)
		(void) refuse(error, "missing bool value for feature gate: %s", gate->name);
	else
	{
		for (size_t i = 0; i < lengthof(words); i++)
			if (strlen(words[i]) == word_length && strncasecmp(words[i], word, word_length) == 0)
			{
				*value = i % 2 == 1;
				return gate;
			}
		(void) refuse(error, "invalid value of %s=%.*s", gate->name, (int) word_length, word);
	}
	return NULL;
}

bool
gates_parse(const char *list, char error[CONFIG_ERROR_SIZE])
{
	const char *item;
	size_t length;
	bool value;

	while ((item = list_next(&list, &length)) != NULL)
		/* Nothing may follow the last comma, or be the whole list. */
		if ((length > 0 || list != NULL) && take_gate(item, length, &value, error) == NULL)
			return false;
	return true;
}

/* If the list has a gate several times, the last one counts. */
static bool
gate_value(const char *list, const Gate *gate)
{
	char error[CONFIG_ERROR_SIZE];
	bool is_own = false;
	bool value = gate->by_default;
	const char *item;
	size_t length;

	while ((item = list_next(&list, &length)) != NULL)
	{
		bool said = false;
		const Gate *named = take_gate(item, length, &said, error);

		/* The gate of all counts only where the gate itself is not named. */
		if (named == gate ||
			(named != NULL && !is_own && gate->all != NULL && strcmp(named->name, gate->all) == 0))
			value = said;
		is_own |= named == gate;
	}
	return value;
}

bool
config_gate(const char *name)
{
	return gate_value(config.feature_gates, find_gate(name, strlen(name)));
}

const char *
config_gate_name(size_t number, const char **stage)
{
	const Gate *gate;

	if (number >= lengthof(gates))
		return NULL;
	gate = &gates[number];
	*stage = strcmp(gate->all != NULL ? gate->all : gate->name, "AllBeta") == 0 ? "BETA" : "ALPHA";
	return gate->name;
}

bool
gates_check(const Config *of, char error[CONFIG_ERROR_SIZE])
{
	if (!gate_value(of->feature_gates, find_gate("LeaseCheckpointPersist", 22)) ||
		gate_value(of->feature_gates, find_gate("LeaseCheckpoint", 15)))
		return true;
	return refuse(error, "--feature-gates: LeaseCheckpointPersist needs LeaseCheckpoint");
}

void
gates_warn(const Config *of)
{
	for (size_t i = 0; i < lengthof(gates); i++)
	{
		if (*gates[i].note != '\0' &&
			gate_value(of->feature_gates, &gates[i]) != gates[i].by_default)
			log_warn("feature gate has no effect", LOG_TEXT("gate", gates[i].name),
					 LOG_TEXT("instead", gates[i].note));
	}
}
