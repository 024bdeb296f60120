// Decides whether the open copy of a store has every commit of another copy. DESIGN.md gives the reasoning.

import { serverError } from '../copy/copy-session.ts'
import { isOriginalSql } from '../schema/origin.ts'
import { catalogNameOf, schemasOf } from '../schema/store-schemas.ts'
import { keptSchemaOf } from './kept-copy.ts'
import type { PlaceOn, StoreStatus, StoresStatus, Survey } from './survey.ts'

/** Every survey reads the list. A copy whose seal has dropped out of it is left to the operator. */
const SEALS_MAX = 64
const READ_MS = 5_000

/**
 * Belongs in the transaction in which a move seals a store. It adds `TIME/ORIGIN` to the store's list of seals. That is a
 * comment, so every role can read it without a lock, and movers of every release copy it.
 */
export const recordSealSql = (schema: string): string => `do $record$ declare
    sealed_at constant text := to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"');
    seals constant text[] := string_to_array(obj_description('"${schema}".origin'::regclass, 'pg_class'), ' ')
      || concat(sealed_at, '/', (select id from "${schema}".origin));
  begin
    execute format('comment on function "${schema}".sealed is %L', sealed_at);
    execute format('comment on table "${schema}".origin is %L', array_to_string(seals[cardinality(seals) - ${SEALS_MAX - 1}:], ' '));
  end $record$`

interface Origin {
  /** A move keeps it. A reopen changes it, and so does the first client after a restore. */
  readonly id: string
  /** The copy was restored from a dump, and no client has opened it since. */
  readonly isUntouched: boolean
}

export async function readOrigin(survey: Survey, { store, server }: PlaceOn): Promise<Origin> {
  const schema = `"${schemasOf(survey.prefix, store).schema}"`
  const text = `select (select id::text from ${schema}.origin) as id, ${isOriginalSql(schema)} as is_original`
  const run = survey.answers.get(server)!.host.runner(READ_MS)
  const [row] = await run(text).catch((cause: unknown) => {
    throw serverError(`the server ${server}`, cause)
  })
  return { id: row!.id as string, isUntouched: row!.is_original === false }
}

/** Whether the copy at `place` is proven to have no commit that the one at `open` lacks. */
export async function isContained(survey: Survey, place: PlaceOn, open: PlaceOn): Promise<boolean> {
  const copy = survey.copyOn(place.server, place.store)
  if (copy === undefined) return true
  const inherited = survey.copyOn(open.server, open.store)?.seals ?? []
  if (place.state === 'open') {
    // It may have taken writes at any time, unless it is still what its dump was.
    const { id, isUntouched } = await readOrigin(survey, place)
    if (!isUntouched) return false
    const hasLaterSeal = inherited.some((seal) => seal.endsWith(`/${id}`) && !copy.seals.includes(seal))
    return hasLaterSeal || id === (await readOrigin(survey, open)).id
  }
  const seal = copy.seals.find((each) => each.startsWith(`${copy.frozenAt}/`))
  if (seal !== undefined) return inherited.includes(seal)
  // A mover before 0.8.0 has sealed it, and recorded nothing.
  if (place.peer === open.server && place.generation === open.generation) return true
  return (await readOrigin(survey, place)).id === (await readOrigin(survey, open)).id
}

/** What to do about a copy that is not contained in the open one. */
export function adviceOnDiverged(survey: Survey, { store, server, state }: PlaceOn): string {
  const { schema, applicationSchema } = schemasOf(survey.prefix, store)
  const kept = survey.copyOn(server, store)?.isKept ? [keptSchemaOf(schema)] : []
  const removal = `drop schema ${[schema, applicationSchema, ...kept].join(', ')} cascade; delete from ${catalogNameOf(survey.prefix)}.place where store = ${store}`
  const cause = state === 'open' ? 'it is outdated, but' : 'the store was reopened or restored, so this copy'
  return `${cause} may have rows that the open store lacks. Save those, and run on ${server}: ${removal}`
}

/** A move replaces the copy that its target has, so that must be contained in the open one. */
export async function obstaclesOfOldCopy(survey: Survey, store: number, target: string): Promise<string[]> {
  const [open, ...others] = survey.placesOf(store)
  const place = others.find(({ server }) => server === target)
  if (place === undefined || (await isContained(survey, place, open!))) return []
  return [`the move would replace the copy on ${target}: ${adviceOnDiverged(survey, place)}`]
}

/** The status of all stores, which also reports the copies that `prune` would refuse to remove. */
export async function readStatus(survey: Survey, count: number): Promise<StoresStatus> {
  const { servers, stores } = survey.status(count)
  return { servers, stores: await Promise.all(stores.map((store) => withDivergedCopies(survey, store))) }
}

async function withDivergedCopies(survey: Survey, status: StoreStatus): Promise<StoreStatus> {
  const { number, state } = status
  const [open, ...others] = survey.placesOf(number)
  if (state !== 'open' || open!.peer !== null) return status
  for (const place of others) {
    // The status must not fail for a role that may not read `origin`. `prune` checks again, and reports such an error.
    if (await isContained(survey, place, open!).catch(() => true)) continue
    const { server } = place
    const warning = survey.copyOn(server, number)!.isSealed
      ? ''
      : ', which accepts writes until a rebalance seals it'
    const kind = place.state === 'open' ? 'an outdated' : 'a sealed'
    return {
      ...status,
      problem: `store ${number} has ${kind} copy on ${server}${warning}: ${adviceOnDiverged(survey, place)}`,
    }
  }
  return status
}
