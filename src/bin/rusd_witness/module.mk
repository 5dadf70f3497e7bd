RUSD_WITNESS_OBJS :=
RUSD_WITNESS_OBJS += src/bin/rusd_witness/rusd_witness.o
RUSD_WITNESS_OBJS += src/bin/rusd_witness/serve.o
RUSD_WITNESS_OBJS := $(addprefix $(BUILD)/fe/,$(RUSD_WITNESS_OBJS))

$(BUILD)/rusd_witness: $(RUSD_WITNESS_OBJS) $(BUILD)/librusd.a $(LINKING)
	$(call link_program,$(TOOL_LIBS) $(CRYPTO_LIBS) $(ZLIB_LIBS) $(SECCOMP_LIBS))

PROGRAMS += $(BUILD)/rusd_witness
