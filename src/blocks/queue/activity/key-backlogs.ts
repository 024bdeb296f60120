import { text } from '../../../foundation/bytes.ts'
import { countRange } from '../../../ports/key-value/count-rows.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { decodeJobOrError, METADATA_BYTES_MAX, partRange, positionOf } from '../job-rows.ts'
import { readControls } from '../keys/control-rows.ts'
import { groupKey, hashOf, Section } from '../keys/group-rows.ts'
import { scanControls } from './key-page.ts'

const ROWS_MAX = 5_000
/** The scan skips a key after this many jobs, and the store counts them, so that one backlog does not use up the scan. */
const JOBS_PER_KEY_MAX = 1_000

export interface KeyBacklog {
  readonly key: string
  /** The number of waiting and delayed jobs with this key. */
  readonly jobs: number
  /** Always false, because `jobs` is exact. */
  readonly isPartial: boolean
  readonly isPaused?: true
}

export interface KeyBacklogs {
  /** The keys with the largest backlogs and some paused keys, largest first. */
  readonly keys: readonly KeyBacklog[]
  /** True if the scan did not reach all keys, so that another key may have a larger backlog. */
  readonly isPartial: boolean
}

interface Counted {
  readonly hash: string
  jobs: number
}

/**
 * Finds the `count` job keys with the most waiting and delayed jobs, and up to `count` paused keys. It scans at most
 * 5,000 rows of jobs.
 */
export async function readKeyBacklogs(
  store: KeyValueStore,
  queue: string,
  count: number,
  options?: ReadOptions,
): Promise<KeyBacklogs> {
  const all = partRange(queue, 'group')
  const counted: Counted[] = []
  let rows = 0
  for (let from: Uint8Array | undefined = all.from; from !== undefined && rows < ROWS_MAX;) {
    const scan = { ...options, valueBytesMax: 0, limit: ROWS_MAX - rows, pageSize: JOBS_PER_KEY_MAX }
    const range: KeyRange = { from, to: all.to }
    from = undefined
    for await (const { key } of store.range(range, scan)) {
      const hash = text(key).split('\0')[3]!
      if (counted.at(-1)?.hash !== hash) counted.push({ hash, jobs: 0 })
      const current = counted.at(-1)!
      if (positionOf(key) !== undefined) current.jobs++
      if (++rows < ROWS_MAX && current.jobs < JOBS_PER_KEY_MAX) continue
      from = prefixRange(groupKey(queue, hash)).to
      current.jobs = await countRange(store, jobsOf(queue, hash), options)
      break
    }
  }
  const largest = counted
    .filter(({ jobs }) => jobs > 0)
    .sort((left, right) => right.jobs - left.jobs)
    .slice(0, count)
  const named = await Promise.all(
    largest.map(async ({ hash, jobs }): Promise<KeyBacklog[]> => {
      const [key, [control]] = await Promise.all([
        keyOfHash(store, queue, hash, options),
        readControls(store, queue, [hash], options),
      ])
      return key === undefined
        ? []
        : [{ key, jobs, isPartial: false, ...(control!.isPaused && { isPaused: true }) }]
    }),
  )
  const keys = named.flat()
  const { controls } = await scanControls(store, queue, 'paused', { ...options, after: '', limit: count })
  for (const { key } of controls) {
    if (keys.some((each) => each.key === key)) continue
    const jobs = await countRange(store, jobsOf(queue, hashOf(key)), options)
    keys.push({ key, jobs, isPartial: false, isPaused: true })
  }
  return { keys: keys.sort((left, right) => right.jobs - left.jobs), isPartial: rows === ROWS_MAX }
}

const jobsOf = (queue: string, hash: string): KeyRange => ({
  from: groupKey(queue, hash, Section.retriesWithSlot),
  to: prefixRange(groupKey(queue, hash)).to,
})

/**
 * Returns the job key that has this hash, or undefined if the key has no jobs left. It reads one of the key's jobs,
 * because only job rows store the unhashed key.
 */
async function keyOfHash(
  store: KeyValueStore,
  queue: string,
  hash: string,
  options: ReadOptions | undefined,
): Promise<string | undefined> {
  const range = jobsOf(queue, hash)
  for await (const row of store.range(range, { ...options, limit: 1, valueBytesMax: METADATA_BYTES_MAX })) {
    const job = decodeJobOrError(row)
    // Skip a malformed row here. A worker reports it and dead-letters it.
    if (!(job instanceof Error)) return job.group
  }
  return undefined
}
