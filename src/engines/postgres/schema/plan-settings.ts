/**
 * The planner settings of Dure's functions. Their plans are cached, so one that was made for an empty table would scan it when it is full.
 * A generic plan also expects a range to match a third of its table, and would start parallel workers to read one row.
 */
export const PLAN_SETTINGS = `set enable_seqscan = off set enable_bitmapscan = off set jit = off
set max_parallel_workers_per_gather = 0 set plan_cache_mode = force_generic_plan`
