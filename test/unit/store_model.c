/*
 * store_model.c
 *	  What a store must hold and answer.
 *
 * The model knows nothing of trees, sums or encodings of the store: it answers from a list of all
 * versions.
 *
 * test/unit/store_model.c
 */
#include "rusd.h"

#include "cmocka_all.h"
#include "store_fixture.h"

/* ---- bytes ----------------------------------------------------------------- */

void
text_add(Text *text, const void *bytes, size_t length)
{
	if (text->length + length > text->capacity)
	{
		text->capacity = Max(2 * text->capacity, text->length + length + 64);
		text->data = realloc(text->data, text->capacity);
		assert_non_null(text->data);
	}
	if (length > 0)
		memcpy(text->data + text->length, bytes, length);
	text->length += length;
}

void
text_free(Text *text)
{
	free(text->data);
	*text = (Text){0};
}

Bytes
bytes_of(const char *text)
{
	return (Bytes){(const uint8_t *) text, text == NULL ? 0 : strlen(text)};
}

static Bytes
bytes_copy(Bytes bytes)
{
	uint8_t *data = malloc(bytes.length + 1);

	assert_non_null(data);
	if (bytes.length > 0)
		memcpy(data, bytes.data, bytes.length);
	return (Bytes){data, bytes.length};
}

int
bytes_order(Bytes a, Bytes b)
{
	size_t common = Min(a.length, b.length);
	int order = common == 0 ? 0 : memcmp(a.data, b.data, common);

	return order != 0 ? order : (a.length < b.length ? -1 : a.length > b.length);
}

/* ---- the model ------------------------------------------------------------- */

static bool
is_before(const ModelVersion *version, int64_t main, uint64_t sub)
{
	return version->main < main || (version->main == main && version->sub < sub);
}

const ModelVersion *
model_newest(const Model *model, Bytes key, int64_t main, uint64_t sub)
{
	for (size_t i = model->count; i > 0; i--)
	{
		const ModelVersion *version = &model->versions[i - 1];

		if (is_before(version, main, sub) && bytes_order(version->key, key) == 0)
			return version;
	}
	return NULL;
}

const ModelVersion *
model_get(const Model *model, Bytes key, int64_t main, uint64_t sub)
{
	const ModelVersion *version = model_newest(model, key, main, sub);

	return version == NULL || version->tombstone ? NULL : version;
}

/* KV-20 to KV-23 */
bool
in_interval(Bytes key, Bytes from, Bytes end)
{
	if (end.length == 0)
		return bytes_order(key, from) == 0;
	if (bytes_order(key, from) < 0)
		return false;
	return (end.length == 1 && end.data[0] == 0) || bytes_order(key, end) < 0;
}

static int
by_key(const void *a, const void *b)
{
	return bytes_order((*(const ModelVersion *const *) a)->key,
					   (*(const ModelVersion *const *) b)->key);
}

size_t
model_range(const Model *model, Bytes key, Bytes end, int64_t main, uint64_t sub,
			const ModelVersion ***found)
{
	const ModelVersion **list = calloc(model->count + 1, sizeof(*list));
	size_t count = 0;

	assert_non_null(list);
	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *version = &model->versions[i];

		if (is_before(version, main, sub) && in_interval(version->key, key, end) &&
			model_newest(model, version->key, main, sub) == version && !version->tombstone)
			list[count++] = version;
	}
	qsort(list, count, sizeof(*list), by_key);
	*found = list;
	return count;
}

static void
model_add(Model *model, ModelVersion version)
{
	if (model->count == model->capacity)
	{
		model->capacity = Max(2 * model->capacity, 64);
		model->versions = realloc(model->versions, model->capacity * sizeof(ModelVersion));
		assert_non_null(model->versions);
	}
	version.key = bytes_copy(version.key);
	version.value = bytes_copy(version.value);
	version.main = model->main;
	version.sub = model->sub++;
	model->versions[model->count++] = version;
}

static void
model_put(Model *model, const TestOp *op)
{
	const ModelVersion *old = model_get(model, op->key, INT64_MAX, 0);
	ModelVersion new = {.key = op->key,
						.value = op->value,
						.create = old == NULL ? model->main : old->create,
						.version = old == NULL ? 1 : old->version + 1,
						.lease = op->number};

	if (old != NULL && (op->flags & OP_IGNORE_VALUE) != 0)
		new.value = old->value;
	if (old != NULL && (op->flags & OP_IGNORE_LEASE) != 0)
		new.lease = old->lease;
	model_add(model, new);
}

static uint64_t
model_delete(Model *model, const TestOp *op)
{
	const ModelVersion **found;
	size_t count = model_range(model, op->key, op->range_end, INT64_MAX, 0, &found);
	Bytes *keys = calloc(count + 1, sizeof(Bytes));

	for (size_t i = 0; i < count; i++)
		keys[i] = found[i]->key;
	for (size_t i = 0; i < count; i++)
		model_add(model, (ModelVersion){.key = keys[i], .tombstone = true});
	free(keys);
	free(found);
	return count;
}

size_t
model_attached(const Model *model, int64_t lease, Bytes **keys)
{
	static const uint8_t zero[1];
	const ModelVersion **found;
	size_t live = model_range(model, (Bytes){zero, 1}, (Bytes){zero, 1}, INT64_MAX, 0, &found);
	size_t count = 0;

	*keys = calloc(live + 1, sizeof(Bytes));
	assert_non_null(*keys);
	for (size_t i = 0; i < live; i++)
		if (found[i]->lease == lease)
			(*keys)[count++] = found[i]->key;
	free(found);
	return count;
}

void
model_revoke(Model *model, int64_t lease)
{
	Bytes *keys;
	size_t count = model_attached(model, lease, &keys);

	model->main = model->revision + 1;
	model->sub = 0;
	for (size_t i = 0; i < count; i++)
		model_add(model, (ModelVersion){.key = keys[i], .tombstone = true});
	if (count > 0)
		model->revision = model->main;
	model->leases[lease] = 0;
	free(keys);
}

static bool
model_compare_one(const TestOp *compare, const ModelVersion *version)
{
	int64_t number = 0;
	int order;

	if (version == NULL && compare->target == 3)
		return false;
	if (version != NULL)
	{
		int64_t numbers[5] = {version->version, version->create, version->main, 0, version->lease};

		number = compare->target < 5 ? numbers[compare->target] : 0;
	}
	order = number < compare->number ? -1 : number > compare->number;
	if (compare->target == 3)
		order = bytes_order(version->value, compare->value);
	if (compare->target > 4)
		order = 0;
	switch (compare->result)
	{
		case 0:
			return order == 0;
		case 1:
			return order > 0;
		case 2:
			return order < 0;
		case 3:
			return order != 0;
		default:
			return true;
	}
}

static bool
model_compare(const Model *model, const TestOp *compare)
{
	const ModelVersion **found;
	size_t count = model_range(model, compare->key, compare->range_end, model->main, 0, &found);
	bool holds = count > 0 || model_compare_one(compare, NULL);

	for (size_t i = 0; i < count; i++)
		holds = holds && model_compare_one(compare, found[i]);
	free(found);
	return holds;
}

/* May a put with a new key pass while a member is full? */
static bool
model_creates(const Model *model, const TestOp *op, bool compares)
{
	const uint8_t *slash = memrchr(op->key.data, '/', op->key.length);
	size_t length = slash == NULL ? 0 : (size_t) (slash - op->key.data) + 1;
	bool passes = compares || op->number != 0;
	const ModelVersion **found;
	size_t count =
		model_range(model, (Bytes){op->key.data, length}, bytes_of("~"), model->main, 0, &found);

	for (size_t i = 0; i < Min(count, 16) && length > 0; i++)
		passes |= found[i]->lease != 0 && found[i]->key.length >= length &&
				  memcmp(found[i]->key.data, op->key.data, length) == 0;
	free(found);
	return passes &&
		   op->key.length + op->value.length <= (op->number != 0 && !compares ? 1024 : 256);
}

/* Does the put go on while a member is full? */
static bool
model_goes_on(const Model *model, const TestOp *op, bool compares)
{
	const ModelVersion *newest = model_newest(model, op->key, INT64_MAX, 0);
	const ModelVersion *before;
	int64_t since;

	if (newest == NULL || (newest->tombstone && newest->main <= model->compacted))
		return model_creates(model, op, compares);
	if (newest->tombstone)
	{
		before = model_newest(model, op->key, newest->main, newest->sub);
		return op->value.length <= Max(before->value.length, 4096);
	}
	since = Max(Max(model->full_since, model->compacted), newest->create);
	before = model_newest(model, op->key, since + 1, 0);
	return op->value.length <= Max(newest->value.length, before->value.length + 4096);
}

/* What comes before on the path: deletes, for TXN-31, and whether anything was compared. */
typedef struct Before
{
	const TestOp *ops[256];
	size_t count;
	bool compares;
} Before;

/* Chooses the whole path from the state before, checking it in its order (TXN-25, TXN-30). */
static Status
model_check(const Model *model, TestOp *op, Before *before)
{
	Status status = RUSD_OK;

	switch (op->kind)
	{
		case OP_RANGE:
			if (op->number != 0 && op->number > model->revision)
				return RUSD_FUTURE_REV;
			return op->number != 0 && op->number < model->compacted ? RUSD_COMPACTED : RUSD_OK;
		case OP_PUT:
			if (model->full_since != 0 && !model_goes_on(model, op, before->compares))
				return RUSD_NOSPACE;
			if (op->number != 0 && (op->number > MODEL_LEASES || model->leases[op->number] == 0))
				return RUSD_LEASE_NOT_FOUND;
			if (op->flags == 0)
				return RUSD_OK;
			if (model_get(model, op->key, model->main, 0) == NULL)
				return RUSD_KEY_NOT_FOUND;
			for (size_t i = 0; i < before->count; i++)
			{
				if (in_interval(op->key, before->ops[i]->key, before->ops[i]->range_end))
					return RUSD_KEY_NOT_FOUND;
			}
			return RUSD_OK;
		case OP_DELETE:
			assert_true(before->count < lengthof(before->ops));
			before->ops[before->count++] = op;
			return RUSD_OK;
		default:
			break;
	}
	op->chosen = true;
	before->compares |= op->compare_count > 0;
	for (uint32_t i = 0; i < op->compare_count; i++)
		op->chosen = op->chosen && model_compare(model, &op->compares[i]);
	for (uint32_t i = 0; status == RUSD_OK && i < (op->chosen ? op->then_count : op->else_count);
		 i++)
		status = model_check(model, op->chosen ? &op->then_ops[i] : &op->else_ops[i], before);
	return status;
}

static uint64_t
model_run(Model *model, TestOp *op)
{
	switch (op->kind)
	{
		case OP_PUT:
			model_put(model, op);
			return 0;
		case OP_DELETE:
			return model_delete(model, op);
		case OP_TXN:
			for (uint32_t i = 0; i < (op->chosen ? op->then_count : op->else_count); i++)
				(void) model_run(model, op->chosen ? &op->then_ops[i] : &op->else_ops[i]);
			return 0;
		default:
			return 0;
	}
}

Status
model_apply(Model *model, TestOp *op, uint64_t *deleted)
{
	Before before = {.count = 0};
	Status status;

	model->main = model->revision + 1;
	model->sub = 0;
	*deleted = 0;
	status = model_check(model, op, &before);
	if (status != RUSD_OK)
		return status;
	*deleted = model_run(model, op);
	if (model->sub > 0)
		model->revision = model->main;
	return RUSD_OK;
}

bool
model_keeps(const Model *model, const ModelVersion *version, int64_t revision)
{
	if (version->main > revision)
		return true;
	return model_newest(model, version->key, revision + 1, 0) == version &&
		   !(version->tombstone && version->main < revision);
}

void
model_compact(Model *model, int64_t revision)
{
	bool *keep = calloc(model->count + 1, sizeof(bool));
	size_t kept = 0;

	for (size_t i = 0; i < model->count; i++)
		keep[i] = model_keeps(model, &model->versions[i], revision);
	for (size_t i = 0; i < model->count; i++)
	{
		if (keep[i])
		{
			model->versions[kept++] = model->versions[i];
			continue;
		}
		free((void *) model->versions[i].key.data);
		free((void *) model->versions[i].value.data);
	}
	model->count = kept;
	free(keep);
}

/* ---- protobuf, as its encoding is described -------------------------------- */

static void
add_varint(Text *out, uint64_t value)
{
	do
	{
		uint8_t byte = (uint8_t) (value % 128 + (value >= 128 ? 128 : 0));

		text_add(out, &byte, 1);
		value /= 128;
	} while (value > 0);
}

static void
add_number_field(Text *out, uint32_t field, int64_t value)
{
	if (value == 0)
		return;
	add_varint(out, field * 8);
	add_varint(out, (uint64_t) value);
}

static void
add_bytes_field(Text *out, uint32_t field, Bytes value)
{
	if (value.length == 0)
		return;
	add_varint(out, field * 8 + 2);
	add_varint(out, value.length);
	text_add(out, value.data, value.length);
}

void
model_encode(const ModelVersion *version, bool value, bool lease, Text *out)
{
	add_bytes_field(out, 1, version->key);
	if (version->tombstone)
		return;
	add_number_field(out, 2, version->create);
	add_number_field(out, 3, version->main);
	add_number_field(out, 4, version->version);
	if (value)
		add_bytes_field(out, 5, version->value);
	if (lease)
		add_number_field(out, 6, version->lease);
}

void
model_encode_field(const ModelVersion *version, bool value, bool lease, uint8_t tag, Text *out)
{
	Text record = {0};

	model_encode(version, value, lease, &record);
	text_add(out, &tag, 1);
	add_varint(out, record.length);
	text_add(out, record.data, record.length);
	text_free(&record);
}
