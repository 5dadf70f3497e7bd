/*
 * timeline_int.h
 *	  What timeline.c contributes to the responses of figures.c.
 *
 * src/backend/api/views/timeline_int.h
 */
#ifndef VIEWS_TIMELINE_INT_H
#define VIEWS_TIMELINE_INT_H

#include "admin.pb-c.h"
#include "api/rpc/rpc.h"

/* The records contain keys, so only a method for root may call this. */
extern Status figures_add_deletes(RpcCall *call, uint64_t since_ms,
								  Rusdpb__FiguresResponse *response);

#endif /* VIEWS_TIMELINE_INT_H */
