// Decides whether the open copy of a store has every commit of another copy. DESIGN.md gives the reasoning.

import { formatError, isCurrentFormat } from '../../../ports/key-value/store-format.ts'
import { serverError } from '../copy/copy-session.ts'
import { isOriginalSql } from '../schema/origin.ts'
import { schemasOf } from '../schema/store-schemas.ts'
import { storedFormatOf } from '../schema/stored-format.ts'
import { stateSql } from '../schema/tables.ts'
import type { Copy } from './catalog.ts'
import { type Step, stepsOf } from './history.ts'
import type { PlaceOn, StoreStatus, StoresStatus, Survey } from './survey.ts'

const READ_MS = 5_000
/** The generation of a copy that an undone move has left without a proof. No move has led from it to the store. */
export const NEVER_OPEN = -1

/** `contained` needs a proof, and `diverged` needs evidence. Only a contained copy may be removed. */
export type Lineage = 'contained' | 'diverged' | 'unproven'

interface Side extends PlaceOn {
  readonly copy: Copy
  readonly steps: readonly Step[]
  /** The id in `origin`. A move keeps it, and the first client after a restore changes it. */
  readonly origin: string
  /** The copy was restored from a dump, and no client has opened it since. */
  readonly isUntouched: boolean
  readonly version: number
  /** The versions strictly between these pairs were skipped in a restore or a failover. */
  readonly gaps: readonly (readonly [number, number])[]
}

async function readSide(survey: Survey, place: PlaceOn, copy: Copy): Promise<Side> {
  const schema = `"${schemasOf(survey.prefix, place.store).schema}"`
  const text = `select json_build_object('origin', (select id from ${schema}.origin), 'isUntouched', ${isOriginalSql(schema)} is false,
    'version', (select coalesce(max(commits), 0) from ${schema}.state),
    'gaps', array(select json_build_array(after, until) from ${schema}.timeline))::text as side`
  const run = survey.answers.get(place.server)!.host.runner(READ_MS)
  const [row] = await run(text).catch((cause: unknown) => {
    throw serverError(`the server ${place.server}`, cause)
  })
  return { ...place, copy, steps: stepsOf(copy), ...JSON.parse(row!.side as string) }
}

/** How the copy at `place` relates to the store, which is open at `open`. */
export async function lineageOf(survey: Survey, place: PlaceOn, open: PlaceOn): Promise<Lineage> {
  const [copy, openCopy] = [place, open].map(({ server, store }) => survey.copyOn(server, store))
  if (copy === undefined) return 'contained'
  if (openCopy === undefined) return 'diverged'
  const isItsSeal = ({ at, reopenedAs }: Step): boolean => at === copy.frozenAt && reopenedAs === undefined
  if (place.state !== 'open' && stepsOf(openCopy).some(isItsSeal)) return 'contained'

  const [other, store] = await Promise.all([readSide(survey, place, copy), readSide(survey, open, openCopy)])
  if (lacksVersion(store, other.version)) return 'diverged'
  if (other.state === 'open') return isEarlierDump(other, store) ? 'contained' : 'diverged'
  if (hasLedTo(other, store)) return 'contained'
  if (wasPassedOver(other, store)) return 'diverged'
  // A recorded seal that the store does not know rules out the weaker proof.
  if (other.steps.some(isItsSeal))
    return other.steps.some((step) => hasStep(store, step)) ? 'diverged' : 'unproven'
  const wasOpen = other.state === 'left' ? other.generation !== NEVER_OPEN : isAsItLeft(other)
  return wasOpen && hasSameOrigin(other, store) ? 'contained' : 'unproven'
}

const hasStep = ({ steps }: Side, { text }: Step): boolean => steps.some((step) => step.text === text)

const lacksVersion = (store: Side, version: number): boolean =>
  version > store.version || store.gaps.some(([after, until]) => after < version && version < until)

/** The id of a store that has just been restored is still that of its dump, and says nothing about later commits. */
const hasSameOrigin = (other: Side, store: Side): boolean =>
  other.origin === store.origin && !store.isUntouched

/** False for the rows that an undone move has brought. */
const isAsItLeft = ({ copy, state }: Side): boolean =>
  copy.isKept ? copy.frozenAt === copy.sealedAt : state === 'left'

/** Whether the store has been at the place that the move of this copy has opened. Places are rows, which every dump has. */
function hasLedTo(other: Side, store: Side): boolean {
  const { state, peer, generation } = other
  if (state !== 'left' || !isAsItLeft(other)) return false
  // A reopen can issue the same generation as a move that it has not seen.
  if (store.steps.some(({ reopenedAs }) => reopenedAs === generation)) return false
  return [...store.steps, store].some((each) => each.server === peer && each.generation === generation)
}

/** Whether a reopen has lifted the store over this copy's generation. */
const wasPassedOver = (other: Side, store: Side): boolean =>
  store.steps.some(
    (step) =>
      step.reopenedAs !== undefined &&
      step.generation <= other.generation &&
      other.generation <= step.reopenedAs &&
      !hasStep(other, step),
  )

/** An outdated copy may have taken writes at any time, unless it is still what its dump was. */
function isEarlierDump(other: Side, store: Side): boolean {
  if (!other.isUntouched || wasPassedOver(other, store)) return false
  const isLaterSeal = (step: Step): boolean =>
    step.reopenedAs === undefined &&
    step.origin === other.origin &&
    step.generation >= other.generation &&
    !hasStep(other, step)
  return store.steps.some(isLaterSeal) || hasSameOrigin(other, store)
}

/** What to do about a copy that is not contained in the open one. */
export function adviceOn(survey: Survey, place: PlaceOn, lineage: Lineage): string {
  if (place.state === 'open') return survey.adviceOnOutdated(place)
  const finding =
    lineage === 'unproven'
      ? 'nothing proves that the open store has all rows of this copy. Compare them'
      : 'the store was reopened or restored, so this copy may have rows that the open store lacks. Save those'
  return `${finding}, and ${survey.removalOf(place)}`
}

/** A move replaces the copy that its target has, so that must be contained in the open one. */
export async function obstaclesOfOldCopy(survey: Survey, store: number, target: string): Promise<string[]> {
  const [open, ...others] = survey.placesOf(store)
  const place = others.find(({ server }) => server === target)
  if (place === undefined) return []
  const lineage = await lineageOf(survey, place, open!)
  if (lineage === 'contained') return []
  return [`the move would replace the copy on ${target}: ${adviceOn(survey, place, lineage)}`]
}

/** The status of all stores, which also reports those of another format, and the copies that `prune` would refuse to remove. */
export async function readStatus(survey: Survey, count: number): Promise<StoresStatus> {
  const { servers, stores } = survey.status(count)
  const read = async ({ number }: StoreStatus): Promise<StoreStatus> => {
    const status = await readStoreStatus(survey, number)
    const problem = status.problem ?? (await problemOfFormat(survey, number))
    return { ...status, ...(problem !== undefined && { problem }) }
  }
  return { servers, stores: await Promise.all(stores.map(read)) }
}

async function problemOfFormat(survey: Survey, number: number): Promise<string | undefined> {
  const { schema } = schemasOf(survey.prefix, number)
  const text = `select format from ${stateSql(`"${schema}"`)}`
  // The status must not fail for a role that may not read the store, or for a store that has just moved.
  const [row] =
    (await survey
      .hostOf(number)
      ?.runner(READ_MS)(text)
      .catch(() => [])) ?? []
  const stored = row && storedFormatOf(row.format as number)
  return stored && !isCurrentFormat(stored) ? formatError(`store ${number}`, stored).message : undefined
}

export async function readStoreStatus(survey: Survey, number: number): Promise<StoreStatus> {
  let status = survey.statusOf(number)
  const [open, ...others] = survey.placesOf(number)
  if (status.state !== 'open' || open!.peer !== null) return status
  for (const place of others) {
    // The status must not fail for a role that may not read `origin`. `prune` checks again, and reports such an error.
    const lineage = await lineageOf(survey, place, open!).catch(() => 'contained' as const)
    if (lineage === 'contained') continue
    const { server } = place
    const warning = survey.copyOn(server, number)!.isSealed
      ? ''
      : ', which accepts writes until a rebalance seals it'
    const kind = place.state === 'open' ? 'an outdated' : 'a sealed'
    const text = `store ${number} has ${kind} copy on ${server}${warning}: ${adviceOn(survey, place, lineage)}`
    if (lineage === 'diverged') return { ...status, problem: text }
    status = { notice: text, ...status }
  }
  return status
}
