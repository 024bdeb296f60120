import { bytesSql } from './change-marks.ts'

/** The number in `length` base-36 digits of the job id in `holder.id`, from the position `from`. */
const numberInId = (from: number, length: number): string =>
  `(select sum((position(substr(holder.id, ${from} + at, 1) in '0123456789abcdefghijklmnopqrstuvwxyz'::bytea) - 1)
          * 36::numeric ^ (${length - 1} - at))::bigint from generate_series(0, ${length - 1}) as at)`

const NUL = bytesSql('\0')
const keyOf = (kind: string, rest: string): string => `queue_prefix || ${bytesSql(`${kind}\0`)} || ${rest}`
/** The rows that a pending job can have. One that has left the position in its id has a `used` row. */
const JOB_KEYS = [
  keyOf('used', 'holder.id'),
  keyOf('job', 'place'),
  keyOf('run', 'place'),
  ...['c', 'd', 'e'].map((section) =>
    keyOf('group', `substr(holder.id, 22) || ${bytesSql(`\0${section}\0`)} || place`),
  ),
]

/**
 * A subquery of `add_job` for the request that deletes the row `absent_key` of a unique key, or null if that key is free or
 * its job is pending. A worker of 0.4 ends a job without freeing its key, and every later call would be a duplicate.
 */
export const freeStaleKeySql = (schema: string): string => `(
      select jsonb_build_object('ranges', '[]'::jsonb,
        'compare', jsonb_build_array(jsonb_build_array(encode(absent_key, 'base64'), holder.version)),
        'operations', jsonb_build_array(jsonb_build_object('kind', 'delete', 'key', encode(absent_key, 'base64'))))
      from (select entry.value as id, entry.version from ${schema}.entry where entry.key = absent_key) as holder, lateral (
        select lpad((18 - ${numberInId(13, 1)})::text, 2, '0')::bytea || ${NUL}
          || (lpad(to_hex(${numberInId(1, 9)}), 12, '0') || lpad(to_hex(${numberInId(10, 3)}), 4, '0'))::bytea || ${NUL} || holder.id as place offset 0
      ) as located
      where not exists (select from ${schema}.entry where entry.key = any(array[${JOB_KEYS.join(', ')}]) offset 0))`
