/*
 * checklist.h
 *	  The checks of /livez and /readyz: RUSD_CHECK(type, name).
 *
 * The page /type runs all checks of its type, and /type/name runs one.  front/http.c has the
 * function check_<name>.  No include guard, because the list is expanded several times.
 *
 * src/include/base/activity/checklist.h
 */
RUSD_CHECK(livez, serializable_read)
RUSD_CHECK(readyz, data_corruption)
RUSD_CHECK(readyz, serializable_read)
RUSD_CHECK(readyz, linearizable_read)
RUSD_CHECK(readyz, non_learner)
