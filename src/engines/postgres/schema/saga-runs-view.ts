import {
  intSql,
  kindSql,
  msSql,
  NEVER_MS,
  NOW_MS,
  NUL,
  rowsSql,
  storedSql,
  timeSql,
  valueSql,
  viewSql,
} from './view-parts.ts'

// Engines must not import the saga's code, so this file repeats its row format and the rules of `run.state()`.
// test/engines/postgres/views.slow.system.test.ts checks that they match.

const IS_VALID = `jsonb_typeof(run->'phase') = 'string'`
const DUE_MS = msSql(
  `case when run->'inMemory'->'dueAt' = run->'dueAt' then run->'inMemory'->'untilMs' else run->'dueAt' end`,
)
const IS_WAITING = `run->>'phase' in ('running', 'undoing') and jsonb_typeof(run->'waitsFor') = 'array' and ${DUE_MS} > ${NOW_MS}`
const IS_STOPPED = `run->'stoppedIn' = coalesce(run->'generation', '0')`
const FAILING = `(run->'failing'->>'reason')`
const PARENT = `coalesce(run->'owner', run->'parent')`

/** Returns the SQL that creates the view `saga_runs`. Its columns are public API. `schema` is a quoted identifier. */
export const sagaRunsViewSql = (schema: string): string =>
  viewSql(schema, {
    name: 'saga_runs',
    space: '+saga',
    query: `select ${schema}.decode_text(rest) as id,
  owner.name as saga,
  ${intSql(`run->'version'`)} as version,
  run->>'group' as key,
  case when ${IS_WAITING} then 'waiting' when ${IS_STOPPED} then 'stopped'
    when ${IS_VALID} then run->>'phase' else 'stuck' end as state,
  ${schema}.decode_json(${valueSql(schema, `${kindSql('log')} || rest || ${NUL}`)})->'input' as input,
  ${schema}.decode_json(${storedSql(schema, 'value', `${kindSql('end')} || rest`)})->'result' as result,
  case when ${IS_VALID} then coalesce(run->'stuck'->>'reason', run->'replayFailures'->>'reason',
      case when ${IS_WAITING} then coalesce((run->>'error') || ' (' || ${FAILING} || ')', ${FAILING}) end, run->>'error')
    else 'the row is malformed: something other than Dure wrote it' end as error,
  case when ${IS_WAITING} then array(select jsonb_array_elements_text(run->'waitsFor')) else '{}' end as waits_for,
  ${timeSql(msSql(`run->'startedAt'`))} as started_at,
  case when ${IS_WAITING} or run->>'phase' = 'stuck' then ${timeSql(`nullif(${DUE_MS}, ${NEVER_MS})`)} end as due_at,
  ${timeSql(msSql(`run->'endedAt'`))} as ended_at,
  ${PARENT}->>'saga' as parent_saga,
  ${PARENT}->>'id' as parent_id
from owner, lateral (
  select rest, ${schema}.decode_json(value) as run from (${rowsSql(schema, 'run', { withStaged: true })}) as stored offset 0
) as decoded`,
  })
