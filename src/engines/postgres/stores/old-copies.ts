// Decides what happens to the copies of a store other than the open one: they are kept, emptied or reopened.

import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { isPrivilegeError } from '../schema/migration.ts'
import type { Warn } from '../warnings.ts'
import { recordReopenSql } from './history.ts'
import { dropKeptSchemaSql, hideSql, markKeptSql, unhideSql } from './kept-copy.ts'
import { adviceOn, lineageOf, NEVER_OPEN } from './lineage.ts'
import type { LockedStore } from './locked-store.ts'
import type { PlaceOn } from './survey.ts'

/** Cleans up after the moves of a store. Whatever goes wrong is a warning, because the store is open. */
export async function cleanUp(store: LockedStore, open: PlaceOn, warn: Warn): Promise<void> {
  for (const place of store.survey.placesOf(store.number)) {
    if (place.move === null) continue
    const { server } = place
    const left = { ...place, state: 'left', peer: open.server, move: null } as const
    const copy = store.survey.copyOn(server, store.number)
    try {
      // The store may have been reopened from an older copy while this move was unfinished.
      const lineage = await lineageOf(store.survey, place, open)
      const isContained = lineage === 'contained'
      if (copy === undefined || (place.state === 'arriving' && !copy.isKept && isContained)) {
        await store.empty(left)
        continue
      }
      // The copy stays until `prune`, and is hidden so that it serves no stale read.
      await store.putWhenUnused(
        place.state === 'arriving' && !isContained ? { ...left, generation: NEVER_OPEN } : left,
        `${copy.isKept ? '' : markKeptSql(store.schemas)}; ${hideSql(store.schemas)}`,
      )
      if (!isContained)
        warn({ event: 'store-copy-kept' }, keptBecause(left, adviceOn(store.survey, left, lineage)))
    } catch (error) {
      const isDenied = isPrivilegeError((error as Error).cause)
      const problem = `store ${store.number} has left a sealed copy on ${server}, where queries still find its tables (${messageOf(error)})`
      const advice = `${isDenied ? 'grant this role CREATE on that database, and ' : ''}the next rebalance finishes the move`
      warn({ event: 'store-copy-left' }, `${problem}: ${advice}`)
    }
  }
}

export const keptBecause = ({ store, server }: Pick<PlaceOn, 'store' | 'server'>, reason: string): string =>
  `the sealed copy of store ${store} on ${server} is kept: ${reason}`

/**
 * Empties a kept or outdated copy. Returns the reason if it stays only for lack of a proof.
 *
 * Errors: `unavailable`, with the reason, if removing it would probably lose rows.
 */
export async function pruneCopy(
  store: LockedStore,
  place: PlaceOn,
  open: PlaceOn,
): Promise<string | undefined> {
  const { schema } = store.schemas
  if (place.server === open.server) return void (await store.put(open, dropKeptSchemaSql(schema)))
  const lineage = await lineageOf(store.survey, place, open)
  if (lineage === 'unproven') return adviceOn(store.survey, place, lineage)
  if (lineage === 'diverged') throw new DureError('unavailable', adviceOn(store.survey, place, lineage))
  // Pruning is the operator's decision, and must be possible with a role that cannot see the standbys.
  const risk = await store.standbysOf(open.server).catchUp()
  if (risk?.isObserved) throw new DureError('unavailable', risk.reason)
  await store.empty({ ...place, state: 'left', peer: open.server, move: null })
  return undefined
}

/** What a reopened copy lacks: all commits since `sealedAt`, which is null for a copy that a restore has brought back. */
export interface Reopened {
  readonly sealedAt: string | null
}

/** A copy that was already open is `promoted`: it now outranks those on servers that the command has not named. */
export type ReopenResult = Reopened | 'promoted'

/** Makes the copy on `server` the store, because its successor is lost. */
export async function reopenCopy(store: LockedStore, server: string): Promise<ReopenResult> {
  const { number, survey, schemas } = store
  const refusal = (code: 'invalid' | 'unavailable', reason: string): DureError =>
    new DureError(code, `store ${number} was not reopened on ${server}, because ${reason}`)
  const [silent] = survey.silentServers
  if (silent !== undefined) {
    const advice =
      'If that server is lost, make sure that it stays down, and leave it out of the servers of this command'
    throw refusal('unavailable', `${survey.problemOf(silent)}, and may have the store open. ${advice}`)
  }
  const open = await store.settle()
  if (open !== undefined && open.server !== server)
    throw refusal('invalid', `it is open on ${open.server}: use dure stores move`)
  const generation = await store.nextGeneration(server)
  if (open !== undefined) {
    // No catalog lists the servers, so one that is not named may have a later generation, which processes may remember.
    const firstSql = `${recordReopenSql(schemas.schema, open, generation)}; select "${schemas.schema}".check_origin()`
    await store.put({ ...open, generation }, firstSql)
    return 'promoted'
  }

  const [copy, newest] = [survey.copyOn(server, number), survey.newestCopyOf(number)]
  if (copy === undefined)
    throw refusal(
      'invalid',
      `that server has no copy of it: ${newest === undefined ? 'restore a backup' : `name ${newest}`}`,
    )
  if (newest !== server) throw refusal('invalid', `${newest} has a newer copy: name that server`)
  const place = survey.placesOf(number).find((each) => each.server === server)!
  // The lost successor has issued versions and fencing tokens, so this is a restore.
  await store.open(
    { ...place, generation },
    {
      firstSql: `${unhideSql(schemas)}; ${recordReopenSql(schemas.schema, place, generation)}`,
      lastSql: `select "${schemas.schema}".mark_restored()`,
    },
  )
  await store.settle()
  return { sealedAt: copy.sealedAt }
}
