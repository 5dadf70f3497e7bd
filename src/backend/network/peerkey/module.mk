SERVER_OBJS += src/backend/network/peerkey/check.o
SERVER_OBJS += src/backend/network/peerkey/proof.o
