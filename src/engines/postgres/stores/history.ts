// The seals and reopens that a copy of a store has passed through. They are a comment on its table `origin`, so every role
// can read them without a lock, and movers of every release copy them.

import type { Copy } from './catalog.ts'
import type { PlaceOn } from './survey.ts'

/** Every survey reads the list, so it is bounded. */
const STEPS_MAX = 64

export interface Step {
  /** Identifies the step. */
  readonly text: string
  readonly at: string
  /** The id in `origin` before the step. */
  readonly origin: string
  /** The copy's place before the step. */
  readonly server: string
  readonly generation: number
  /** The generation that a reopen has issued. A seal has none. */
  readonly reopenedAs: number | undefined
}

/** Oldest first. */
export const stepsOf = (copy: Copy | undefined): Step[] =>
  (copy?.history ?? []).map((text) => {
    const [at = '', origin = '', server = '', generation, issued] = text.split('/')
    const reopenedAs = issued === undefined ? undefined : Number(issued)
    return { text, at, origin, server, generation: Number(generation), reopenedAs }
  })

const NOW_SQL = `to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
const sealTimeSql = (schema: string): string => `obj_description(to_regproc('"${schema}".sealed'), 'pg_proc')`

/** Belongs in the transaction in which a move seals a store. */
export const recordSealSql = (schema: string, place: PlaceOn): string => `do $time$ begin
    execute format('comment on function "${schema}".sealed is %L', ${NOW_SQL});
  end $time$; ${adoptSealSql(schema, place)}`

/** Records the current seal unless its mover has done so, which those before 0.8.0 have not. */
export const adoptSealSql = (schema: string, { server, generation }: PlaceOn): string =>
  appendSql(schema, sealTimeSql(schema), `${server}/${generation}`)

export const recordReopenSql = (schema: string, { server, generation }: PlaceOn, issued: number): string =>
  appendSql(schema, NOW_SQL, `${server}/${generation}/${issued}`)

const appendSql = (schema: string, timeSql: string, place: string): string => `do $append$ declare
    step constant text := ${timeSql} || '/' || (select id from "${schema}".origin) || '/${place}';
    steps text[] := string_to_array(obj_description('"${schema}".origin'::regclass, 'pg_class'), ' ');
  begin
    if step is null or step = any(steps) then return; end if;
    steps := steps || step;
    execute format('comment on table "${schema}".origin is %L', array_to_string(steps[cardinality(steps) - ${STEPS_MAX - 1}:], ' '));
  end $append$`
