/* The commands, by what they are about. */
#ifndef OPERATIONS_H
#define OPERATIONS_H

#include "things.h"

typedef void (*operation)(struct command *command);

struct entry {
  const char *op;
  operation run;
};

/* Each ends with an entry of NULLs. */
extern const struct entry barrier_operations[];
extern const struct entry call_operations[];
extern const struct entry config_operations[];
extern const struct entry discovery_operations[];
extern const struct entry holding_operations[];
extern const struct entry job_operations[];
extern const struct entry key_operations[];
extern const struct entry partition_operations[];
extern const struct entry queue_operations[];
extern const struct entry watch_operations[];

/* The fields of a view and of a key-value, each key behind `prefix`. */
void put_view(struct command *command, const quorate_view_t *view);
void put_key_value(struct command *command, const char *prefix, const quorate_key_value_t *kv);
void put_snapshot(struct command *command, const quorate_config_snapshot_t *snapshot);
/* Reads `ttl_ms`. */
quorate_hold_options_t hold_options(struct command *command);
/* Writes the token and key of a lock of any kind, and names it. */
void put_lock(struct command *command, const char *as, struct thing made);
/* Runs a command that ends the lock named by `holding`. */
typedef quorate_code_t (*ending)(quorate_lock_t *, int64_t, quorate_cancel_t *, quorate_error_t **);
void end_lock(struct command *command, ending end);
const char *state_name(int32_t state);
const char *reason_name(int32_t reason);

#endif
