import { compareBytes, prefixEnd, text } from '../../../foundation/bytes.ts'
import type { Comparison, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { MalformedRow } from '../claim/job-scanner.ts'
import { decodeJobOrError, isDue, type Position, rankOf, type StoredJob } from '../job-rows.ts'
import { groupKey, Section } from './group-rows.ts'
import { CONCURRENCY_MAX } from './key-limits.ts'

/** Maximum number of jobs that one job key starts at once, so that they fit into one commit. */
const JOBS_MAX = 24
const BYTES_MAX = 400_000
/**
 * How many rows the first read of a job key allows for concurrency slots. A key with more occupied slots needs another
 * request. The number is small because, if the key has fewer, the read returns extra job rows instead, and those can be
 * large.
 */
const SLOTS_PER_PAGE = 16

/** The scheduling state of a job key that has work. It is stored as JSON, so the field names are fixed. */
export interface GroupState {
  /** The turn that represents the key in the round-robin order. Any other turn of the key is redundant. */
  readonly turn?: Position | undefined
  /** The earliest time at which the rate limit allows another attempt. */
  readonly nextAt?: number | undefined
  /** The lowest priority of the jobs that occupy this key's concurrency slots. */
  readonly priority?: number | undefined
}

/** What was read of one job key: its scheduling state, and its first jobs. */
export interface Group {
  readonly hash: string
  /** The job key's scheduling state. Undefined if the key was idle. */
  state: GroupState | undefined
  stateRow: Comparison
  readonly slots: Set<number>
  /** Due jobs that the concurrency limit allows to start, in order. */
  readonly startable: StoredJob[]
  /** The first due job after those in `startable`, and whether it has to wait for a concurrency slot of its key. */
  next?: { readonly job: StoredJob; readonly needsSlot: boolean }
  /** For each priority that was read, the first job that is not due yet. */
  readonly delayed: StoredJob[]
  /** A due retry that the circuit breaker holds back. */
  heldBack?: StoredJob
  readonly malformed: MalformedRow[]
}

interface GroupQuery {
  readonly queue: string
  readonly hash: string
  readonly concurrency: number | undefined
  /** How many startable jobs to read. */
  readonly count: number
  readonly holdsBack: (job: StoredJob) => boolean
}

/**
 * Reads the state and the first jobs of a job key. That takes one request, one more for each priority that has only
 * delayed jobs, and two more if many concurrency slots are occupied.
 */
export async function readGroup({ store, runtime }: BlockContext, query: GroupQuery): Promise<Group> {
  const { queue, hash, concurrency, holdsBack } = query
  const count = Math.min(query.count, JOBS_MAX)
  const prefix = groupKey(queue, hash)
  const stateRow = { key: groupKey(queue, hash, Section.state), version: absent }
  const group: Group = {
    hash,
    state: undefined,
    stateRow,
    slots: new Set(),
    startable: [],
    delayed: [],
    malformed: [],
  }
  const nowMs = runtime.clock.wallMs()
  const pageRows = 2 + Math.min(concurrency ?? 0, SLOTS_PER_PAGE) + Math.min(count, concurrency ?? count)
  const afterSlots = prefixEnd(groupKey(queue, hash, Section.slots))!
  let readsSlots = false
  let slotsNeeded = 0
  let sizeBytes = 0
  /**
   * Rows with this key prefix are skipped. It is set when no further job of the current section and priority can start.
   */
  let skipped: string | undefined
  for (let from = prefix; ; ) {
    const [to, limit] = readsSlots ? [afterSlots, CONCURRENCY_MAX] : [prefixEnd(prefix), pageRows]
    let rowCount = 0
    for await (const row of store.range({ from, to }, { limit, pageSize: limit })) {
      rowCount++
      from = Buffer.concat([row.key, Buffer.of(0)])
      const rest = text(row.key.subarray(prefix.length))
      if (skipped !== undefined && rest.startsWith(skipped)) continue
      skipped = undefined
      if (rest === Section.state) {
        group.state = decodeState(row)
        group.stateRow = { key: row.key, version: row.version }
        continue
      }
      if (rest[0] === Section.slots) {
        group.slots.add(Number(rest.slice(2)))
        continue
      }
      const job = decodeJobOrError(row)
      if (job instanceof Error) {
        group.malformed.push({ row, error: job })
        continue
      }
      if (!isDue(job, nowMs) || holdsBack(job)) {
        if (isDue(job, nowMs)) group.heldBack ??= job
        else group.delayed.push(job)
        skipped = `${rest[0]}\0${rankOf(job.priority)}\0`
        continue
      }
      const isLimited = concurrency !== undefined && job.slot === undefined
      const needsSlot = isLimited && group.slots.size + slotsNeeded >= concurrency
      if (needsSlot || group.startable.length >= count || sizeBytes > BYTES_MAX) {
        group.next = { job, needsSlot }
        return group
      }
      if (isLimited) slotsNeeded++
      sizeBytes += row.value.length
      group.startable.push(job)
    }
    if (readsSlots) from = afterSlots
    else if (rowCount < limit) return group
    else if (skipped !== undefined) from = prefixEnd(groupKey(queue, hash, skipped))!
    readsSlots = compareBytes(from, afterSlots) < 0
  }
}

function decodeState({ value }: StoredRow): GroupState {
  try {
    return { ...(JSON.parse(text(value)) as GroupState) }
  } catch {
    // A malformed state can be ignored, because it only affects when the key is served. The key's jobs and slots have
    // rows of their own, and the next write replaces the state.
    return {}
  }
}
