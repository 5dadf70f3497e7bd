SERVER_OBJS += $(addprefix src/backend/replication/peer/, request.o probe.o sender.o accept.o borrow.o hello.o places.o route.o dial.o wire.o original.o witness.o serve.o fetch.o)
