SERVER_OBJS += $(addprefix src/backend/replication/raft/, raftlog.o members.o votefloor.o send.o election.o commit.o witness.o handover.o leader.o follower.o raft.o)
