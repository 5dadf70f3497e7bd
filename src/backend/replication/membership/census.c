/*
 * census.c
 *	  Decides from the responses of all voters whether to declare --members-file, and whether to stop.
 *
 * Kubernetes delivers a changed file to each pod at another time, and never to a terminating one.
 * It also terminates all surplus pods at once, before any member has seen the shorter list.
 *
 * src/backend/replication/membership/census.c
 */
#include "rusd.h"

#include "replication/membership/census.h"

/*
 * [membership-10] Files have no order, so a member cannot tell an old one from a new one.  Instead,
 * any difference blocks the change until the files have converged.  The majority keeps a member whose
 * probes all fail from acting on its file alone.
 */
const char *
census_objects_to_file(const Census *census, uint64_t file_digest)
{
	uint32_t listed = 0, stopping = 0, agreeing = 0;
	bool is_disputed = false, is_own_listed = false;

	Check(file_digest != 0);
	for (const CensusMember *member = census->members; member < census->members + census->count;
		 member++)
	{
		bool has_opinion = member->presence == PRESENCE_STAYING && member->file_digest != 0;

		if (member->role != CENSUS_VOTER)
			continue;
		is_disputed |= has_opinion && member->file_digest != file_digest;
		if (!member->is_listed)
			continue;
		listed++;
		stopping += member->presence == PRESENCE_STOPPING;
		agreeing += has_opinion && member->file_digest == file_digest;
		is_own_listed |= member->id == census->own_id && has_opinion;
	}
	if (listed == 0)
		return "it has the peer URL of no current voter, and would replace them all: check its "
			   "schemes and host names";
	if (is_disputed)
		return "another voter has a different file";
	if (2 * agreeing <= listed - stopping)
		return "it needs a majority of the voters that it lists to respond with the same file";
	return is_own_listed ? NULL : "only a voter that it lists can declare it";
}

/*
 * [membership-11] Each member reports that it is stopping before it probes, as in Dekker's algorithm.
 * So of two that stop together, at least one does not count on the other.
 */
bool
census_allows_stop(const Census *census)
{
	uint32_t counts[CENSUS_JOINING + 1] = {0};
	const CensusMember *own = NULL;
	uint32_t staying = 0, votes;

	for (const CensusMember *member = census->members; member < census->members + census->count;
		 member++)
	{
		counts[member->role]++;
		if (member->id == census->own_id)
			own = member;
		else
			staying += member->role == CENSUS_VOTER && member->presence == PRESENCE_STAYING;
	}
	if (own == NULL)
		return true;
	/*
	 * If no voter stays, the cluster may be shrinking to its first member while that one is replaced.
	 * So the first one goes ahead, and the others wait for its successor to remove them.
	 */
	if (staying == 0 && own->id == census->first_id)
		return true;
	votes = counts[CENSUS_VOTER] + counts[CENSUS_WITNESS];
	/* The leader may promote learners while they shut down. */
	if (own->role == CENSUS_JOINING)
		votes += counts[CENSUS_JOINING];
	return 2 * (staying + counts[CENSUS_WITNESS]) > votes;
}
