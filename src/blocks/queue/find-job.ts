import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Stored, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { displacedId, isEarlierJobId, type Location, locationInId, originOf } from './job-id.ts'
import { possibleKeys } from './job-moves.ts'
import { partRange, positionOf, rowKey } from './job-rows.ts'

/** The rows of one job, from one snapshot. */
export interface JobRows {
  /** The row of a job that has not ended. */
  readonly live: StoredRow | undefined
  readonly dead: StoredRow | undefined
  readonly end: StoredRow | undefined
  readonly checkpoint: Stored | undefined
  /** The outcome of an earlier job with the same id. */
  readonly earlierEnd?: StoredRow | undefined
  /** Whether the id is an idempotency key whose job has ended within the last day. */
  readonly hasEnded?: boolean | undefined
}

/**
 * Whether an outcome or a dead letter belongs to an earlier job with the same id. A job writes these in its last commit,
 * so a newer locator or outcome is that of a successor.
 */
export const isOfEarlierJob = (
  { version }: Pick<Stored, 'version'>,
  ...others: readonly (Pick<Stored, 'version'> | undefined)[]
): boolean => others.some((other) => other !== undefined && other.version > version)

/**
 * Finds a job by its id, with one read, or with two if the id does not contain the job's position in the queue. A job
 * added by an older Dure version needs a scan, which `scannedRowsMax` bounds.
 */
export async function findJob(
  context: BlockContext,
  queue: string,
  id: string,
  options?: CallOptions,
  scannedRowsMax?: number,
): Promise<JobRows> {
  const fixed = (['used', 'dead', 'end', 'checkpoint'] as const).map((kind) => rowKey(queue, kind, id))
  let location = locationInId(id)
  let locatorVersion: number | undefined
  let scans = 0
  for (;;) {
    const keys = [...fixed, ...(location === undefined ? [] : possibleKeys(queue, location, location.hash))]
    const stored = await getMany(context.store, keys, options)
    const [used, letter, outcome, , ...candidates] = stored.map(
      ({ value, version }, at): StoredRow | undefined => value && { key: keys[at]!, value, version },
    )
    const live = candidates.find((row) => row !== undefined)
    const dead = letter && !isOfEarlierJob(letter, used, outcome) ? letter : undefined
    const [end, earlierEnd] = outcome && isOfEarlierJob(outcome, used) ? [undefined, outcome] : [outcome]
    const locator = used && decodeLocator(used)
    const rows = { live, dead, end, earlierEnd, checkpoint: stored[3]!, hasEnded: locator?.hasEnded }
    if (live !== undefined) return rows
    if (locator?.location !== undefined && used!.version !== locatorVersion) {
      location = locator.location
      locatorVersion = used!.version
      continue
    }
    if (stored.every(({ exists }) => !exists) && originOf(id) !== undefined)
      return { ...rows, dead: await findDeadLetter(context, queue, id, options) }
    const mayBeUnindexed = locator === undefined ? isEarlierJobId(id) : !locator.hasEnded
    if (dead !== undefined || end !== undefined || !mayBeUnindexed || scans++ === 2) return rows
    if (scannedRowsMax === 0) return rows
    location = await scanFor(context, queue, id, { ...options, limit: scannedRowsMax })
  }
}

/** Reads a dead letter by its id, or by its displaced id, under which it is listed before its row is renamed. */
export async function findDeadLetter(
  { store }: BlockContext,
  queue: string,
  id: string,
  options?: CallOptions,
): Promise<StoredRow | undefined> {
  const read = async (key: Uint8Array): Promise<StoredRow | undefined> => {
    const { value, version } = await store.get(key, options)
    return value && { key, value, version }
  }
  const own = await read(rowKey(queue, 'dead', id))
  const origin = originOf(id)
  if (own !== undefined || origin === undefined) return own
  const scan = { ...options, valueBytesMax: 0, limit: origin.isWhole ? 1 : undefined }
  for await (const row of store.range(prefixRange(rowKey(queue, 'dead', origin.start)), scan)) {
    if (displacedId(text(row.key).split('\0').at(-1)!, row) !== id) continue
    const found = await read(row.key)
    return found?.version === row.version ? found : undefined
  }
  return undefined
}

export function decodeLocator({ value }: StoredRow): {
  readonly location?: Location
  readonly hasEnded?: boolean
} {
  try {
    const { at, hash, hasEnded } = JSON.parse(text(value)) as {
      at?: string
      hash?: string
      hasEnded?: boolean
    }
    const position = at === undefined ? undefined : positionOf(Buffer.from(`\0${at}`))
    return { location: position && { ...position, hash }, hasEnded }
  } catch {
    // Ignore a malformed record of the job's position. The job is then found by scanning, like one from an older Dure
    // version.
    return {}
  }
}

/**
 * Finds a job added by an older Dure version, which did not record job positions, by scanning the queue's row keys. If
 * the first `limit` rows include no job from an older version, the queue is assumed to have no such jobs.
 */
export async function scanFor(
  { store }: BlockContext,
  queue: string,
  id: string,
  options: CallOptions & { readonly limit: number | undefined },
): Promise<Location | undefined> {
  let isInconclusive = false
  for (const kind of ['job', 'run'] as const) {
    let [rows, hasEarlierJobs] = [0, false]
    for await (const { key } of store.range(partRange(queue, kind), { ...options, valueBytesMax: 0 })) {
      const position = positionOf(key)
      if (position?.id === id) return position
      hasEarlierJobs ||= position?.order === 0 && isEarlierJobId(position.id)
      rows++
    }
    isInconclusive ||= hasEarlierJobs && rows === options.limit
  }
  if (!isInconclusive) return undefined
  throw new DureError(
    'unsupported',
    `the job ${JSON.stringify(id)} is not among the first ${options.limit} of the queue ${queue}, and jobs of an earlier release have no index: use queue.get(id) in the library, which scans the whole queue`,
  )
}
