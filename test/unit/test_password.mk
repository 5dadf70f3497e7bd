UNIT_TESTS += test_password
test_password_EXTRA := test/unit/ipc_fixture.o
test_password_LIBS := -Wl,--wrap=crypt_rn
