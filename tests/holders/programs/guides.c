/* Background work as the guides write it, for the outage scenarios. */
#include "steps.h"

#include <quorate.h>

static quorate_client_t *client;

/* The long turn cannot be interrupted. */
static void work(const quorate_lock_t *run, const quorate_leadership_t *leadership) {
  bool is_long = ++turn == 1 && atof(SETTING(LONG_TURN)) > 0;
  double deadline = now() + atof(is_long ? SETTING(LONG_TURN) : SETTING(TURN));
  note("begin", run ? quorate_lock_key(run, NULL) : quorate_leadership_key(leadership, NULL));
  while (now() < deadline) {
    if (!is_long && (run ? quorate_lock_is_lost(run) : quorate_leadership_is_lost(leadership)))
      break;
    note("step", "");
    usleep(PAUSE_US);
  }
  note("done", "");
}

static bool job(const quorate_lock_t *run, void *unused) {
  (void)unused;
  work(run, NULL);
  return true;
}

static quorate_code_t run_once(int64_t scheduled_ms) {
  double began = now();
  bool ran = false;
  quorate_code_t code =
      quorate_run_once(client, SETTING(GUARD), scheduled_ms, NULL, 1000 * atoi(SETTING(TIMEOUT)),
                       NULL, job, NULL, &ran, NULL);
  char waited[24];
  snprintf(waited, sizeof waited, "%.1f", now() - began);
  if (ran || !code) {
    note(ran ? "end" : "found-done", quorate_code_name(code));
  } else {
    note("gave-up", waited);
  }
  bool is_outage =
      code == QUORATE_LOCK_LOST || code == QUORATE_UNAVAILABLE || code == QUORATE_TIMEOUT;
  return is_outage ? QUORATE_OK : code;
}

static int32_t lead(quorate_leadership_t *leadership, void *unused) {
  (void)unused;
  work(NULL, leadership);
  return QUORATE_OK;
}

static quorate_code_t run_as_leader(void) {
#if QUORATE_VERSION_MAJOR == 0 && QUORATE_VERSION_MINOR < 5
  /* For --build with an older release, whose guide leaves the loop to the program. */
  quorate_leadership_t *leadership;
  if (!quorate_campaign(client, SETTING(GUARD), "", 0, NULL, -1, NULL, &leadership, NULL))
    lead(leadership, NULL);
  quorate_leadership_free(&leadership);
  return QUORATE_OK;
#else
  return quorate_run_as_leader(client, SETTING(GUARD), "", 0, NULL, NULL, lead, NULL, NULL);
#endif
}

int main(void) {
  steps = open("steps", O_WRONLY | O_APPEND);
  quorate_code_t code = quorate_client_open(NULL, &client, NULL);
  note("ready", "");
  for (int64_t scheduled_ms = 2000000000000; !code; scheduled_ms += 1000)
    code = IS(RECIPE, "run") ? run_as_leader() : run_once(scheduled_ms);
  note("crash", quorate_code_name(code));
}
