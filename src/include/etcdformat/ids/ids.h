/*
 * ids.h
 *	  Computes the ids of members and clusters in the same way as etcd.
 *
 * src/include/etcdformat/ids/ids.h
 */
#ifndef IDS_IDS_H
#define IDS_IDS_H

/*
 * Computes the id of a member (CLUSTER-1).  For an initial member, `token` is the token of the
 * cluster.  For a member that is added later, `token` is the Unix time in seconds, as decimal
 * digits.  OpenSSL may keep some memory after the call.
 */
extern uint64_t member_id_compute(char *const *urls, uint32_t count, const char *token);
/*
 * Computes the id of a cluster from those of its members (CLUSTER-2).  Their order does not matter.
 */
extern uint64_t cluster_id_compute(const uint64_t *ids, uint32_t count);

/*
 * A learner that was added with --promote gets a vote as soon as it has caught up.  Its id says so,
 * and each leader knows the id.  The lower half of such an id follows from the upper half.
 */
static inline uint64_t
member_id_awaiting_vote(uint64_t id)
{
	return (id & ~(uint64_t) UINT32_MAX) |
		   (uint32_t) ((id >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static inline bool
member_id_awaits_vote(uint64_t id)
{
	return id == member_id_awaiting_vote(id);
}

/*
 * A member that joins under --initial-cluster-state=auto has an id with 40 random bits, from which
 * the other 24 follow.  That tells such learners from those of an operator, which are left alone.
 */
static inline uint64_t
member_id_of_candidate(uint64_t random)
{
	return random >> 24 << 24 | (random >> 24) * UINT64_C(0xbf58476d1ce4e5b9) >> 40;
}

static inline bool
member_id_is_candidate(uint64_t id)
{
	return id != 0 && id == member_id_of_candidate(id);
}

#endif /* IDS_IDS_H */
