import { bytesSql } from './change-marks.ts'
import { CONFIRMATION_COST } from './staging.ts'

// SQL fragments that the views share. `offset 0` keeps the planner from merging a subquery into its parent, which would
// repeat its expressions for each use, and allow plans that scan the whole table.

export const NUL = bytesSql('\0')
export const NOW_MS = '(select 1000 * extract(epoch from statement_timestamp())::float8)'
/** The due time that is never reached. It is also the highest time that a key can hold. */
export const NEVER_MS = 16 ** 12 - 1
export const INT_MAX = 2 ** 31 - 2

/** The number in the jsonb expression `json`, or null if it has another type or is out of range. Types sort apart in jsonb. */
const numberSql = (json: string, min: number, max: number, type: string): string =>
  `case when ${json} between '${min}' and '${max}' then (${json})::${type} end`

export const intSql = (json: string): string => numberSql(json, -INT_MAX, INT_MAX, 'int')
export const msSql = (json: string): string => numberSql(json, 0, NEVER_MS, 'float8')
export const timeSql = (ms: string): string => `to_timestamp(${ms} / 1000)`

/** A row whose time to live has passed stays in `entry` until a client removes it. */
export const IS_CURRENT = '(entry.due is null or entry.due > statement_timestamp())'

/**
 * Like `offset 0`, but also divides the planner's estimate by ten. That estimate is a share of the whole table, and in a
 * large store would make each query spend seconds on JIT compilation.
 */
export const NO_LIMIT = 'limit (select null::bigint)'

/** A subquery for a column of the row with this key. */
export const storedSql = (schema: string, column: 'value' | 'version', key: string): string =>
  `(select entry.${column} from ${schema}.entry where entry.key = ${key} and ${IS_CURRENT})`

/** The value of a row that a staged request may write. */
export const valueSql = (schema: string, key: string): string =>
  `coalesce((select put.value from put where put.key = ${key} order by put.id desc, put.ordinal desc limit 1),
    ${storedSql(schema, 'value', key)})`

/** The start of the keys of one kind of row, for the current row of `owner`. */
export const kindSql = (kind: string): string => `(owner.prefix || ${bytesSql(`${kind}\0`)})`

/**
 * A query for the rows of one kind, for the current row of `owner`. `rest` is the key after the kind. With `withStaged`,
 * it includes the rows that staged requests will create.
 */
export function rowsSql(schema: string, kind: string, { withStaged = false } = {}): string {
  const rest = `substr(key, length(owner.prefix) + ${kind.length + 2})`
  const isInRange = `key >= ${kindSql(kind)} and key < owner.prefix || ${bytesSql(`${kind}\x01`)}`
  const stored = `(select ${rest} as rest, value, version from ${schema}.entry where ${isInRange} and ${IS_CURRENT} ${NO_LIMIT})`
  return withStaged
    ? `${stored} union all (select ${rest}, value, null from put where ${isInRange} offset 0)`
    : stored
}

/**
 * The `with` clause of a view of the keys that start with `space`.
 * - `put`: the writes of staged requests, without duplicates. It ignores the watermark in `drained`, because a replica
 *   cannot read an unlogged table.
 * - `owner`: each queue or saga, found with one index lookup. A condition on its name is applied before any row is
 *   decoded. Internal names do not start with a letter.
 */
function commonTablesSql(schema: string, space: string): string {
  const [first, end] = [bytesSql(`${space}\0A`), bytesSql(`${space}\0{`)]
  const rest = `substr(key, ${space.length + 2})`
  const name = `substr(${rest}, 1, position(${NUL} in ${rest} || ${NUL}) - 1)`
  const nameFrom = (from: string): string =>
    `(select ${name} from ${schema}.entry where key >= ${from} and key < ${end} order by key limit 1)`
  const prefix = `${bytesSql(`${space}\0`)} || name`
  return `with recursive put as materialized (
  select id, ordinal, key, value from (
    select staged.id, decoded.*, rank() over (partition by absent_key order by staged.id, ordinal) as place
    from (select id, requests from ${schema}.staged where cost <> ${CONFIRMATION_COST} ${NO_LIMIT}) as staged,
      ${schema}.decode_staged(requests) as decoded
  ) as ranked
  where key >= ${first} and key < ${end} and (absent_key is null or (place = 1 and ${storedSql(schema, 'version', 'absent_key')} is null))
), stored_name (name) as (
  select ${nameFrom(first)}
  union all select ${nameFrom(`${prefix} || ${bytesSql('\x01')}`)} from stored_name where name is not null
), owner as (
  select encode(name, 'escape') as name, ${prefix} || ${NUL} as prefix
  from unnest(array(select name from stored_name where name is not null union select ${name} from put)) as name
)`
}

interface View {
  readonly name: string
  /** The first part of the keys that the view shows. */
  readonly space: string
  /** A query that may use `put` and `owner`. A later revision may only append columns. */
  readonly query: string
}

/** Creates or replaces a view, unless the application has a relation of that name in the schema. */
export const viewSql = (schema: string, { name, space, query }: View): string => `
do $view$ begin
  if to_regclass('${schema}.${name}') is not null
    and coalesce(pg_get_viewdef(to_regclass('${schema}.${name}')), '') not like '%decode_staged(%' then
    raise warning 'Dure did not create its view ${schema}.${name}, because the name is taken: rename that relation, and apply dure migrate --sql';
    return;
  end if;
  create or replace view ${schema}.${name} as ${commonTablesSql(schema, space)}
${query};
end $view$;
`
