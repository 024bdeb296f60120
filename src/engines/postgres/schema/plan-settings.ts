/**
 * The planner settings of Dure's SQL functions. Sequential scans are off because plans are cached: a plan made while a
 * table was empty would keep scanning the whole table after it has grown. Parallel workers are off because a generic
 * plan expects a range to match a third of the table, and would start them even to read one row.
 */
export const PLAN_SETTINGS = `set enable_seqscan = off set enable_bitmapscan = off set jit = off
set max_parallel_workers_per_gather = 0 set plan_cache_mode = force_generic_plan`
