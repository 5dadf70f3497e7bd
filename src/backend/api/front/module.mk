SERVER_OBJS += src/backend/api/front/front.o
SERVER_OBJS += src/backend/api/front/http.o
SERVER_OBJS += src/backend/api/front/json.o
SERVER_OBJS += src/backend/api/front/jsonanswer.o
SERVER_OBJS += src/backend/api/front/requests.o
SERVER_OBJS += src/backend/api/front/origin.o
