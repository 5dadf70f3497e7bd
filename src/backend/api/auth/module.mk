SERVER_OBJS += src/backend/api/auth/token.o
SERVER_OBJS += src/backend/api/auth/password.o
SERVER_OBJS += src/backend/api/auth/rootpassword.o
SERVER_OBJS += src/backend/api/auth/rootwatch.o
