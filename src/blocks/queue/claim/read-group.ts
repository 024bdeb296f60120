import { compareBytes, prefixEnd, text } from '../../../foundation/bytes.ts'
import { countRange } from '../../../ports/key-value/count-rows.ts'
import type { Comparison, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { isMarkValid } from '../aborted-handlers.ts'
import { postpone } from '../job-moves.ts'
import {
  decodeJobOrError,
  isDue,
  type MalformedRow,
  type Position,
  rankOf,
  type StoredJob,
} from '../job-rows.ts'
import { groupKey, Section, sectionOf } from '../keys/group-rows.ts'
import { CONCURRENCY_MAX } from '../keys/key-limits.ts'
import { SLOTLESS_MARK } from '../keys/slotless-jobs.ts'
import { mayBeOutdated } from '../outdated-retries.ts'
import type { CommitOrder, Sorted } from './commit-order.ts'
import type { Requeue } from './job-recovery.ts'
import { mayBeDismissed } from './prepare-job.ts'

/** The operations of one commit that a key may use for its jobs. The rest is for its turns and its state. */
const OPERATIONS_MAX = limits.commitOperationsMax - 8
/** Maximum number of expired or postponed jobs to pass in one turn of a key. */
const DISMISSED_MAX = 128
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
  /** Whether the key's `gate` row decides instead of `nextAt`. A state of 0.3.0 has only that time. */
  readonly hasGate?: boolean | undefined
  /** The lowest priority of the jobs that occupy this key's concurrency slots. */
  readonly priority?: number | undefined
  /** The result of one worker's scan, which the others need not repeat. */
  readonly sorted?: Sorted | undefined
  /**
   * Set by the commit that starts the key's only job. Nothing reads it, but any later visit rewrites the state without it.
   * So an unchanged row proves that no worker relies on the turn of the job's completion.
   */
  readonly hasOneJob?: true | undefined
}

/** What was read of one job key: its scheduling state, and its first jobs. */
export interface Group {
  readonly hash: string
  /** The job key's scheduling state. Undefined if the key was idle. */
  state: GroupState | undefined
  stateRow: Comparison
  /** What the state, or a later scan, shows about the order of the jobs. */
  sorted?: Sorted | undefined
  readonly slots: Set<number>
  /** The number of further slots that aborted handlers occupy, or jobs that started before the key had a limit. */
  abortedSlots: number
  /** The mark that says that jobs of the second kind may be running. */
  slotlessMark?: StoredRow
  /** Due jobs that the concurrency limit allows to start, in order. */
  readonly startable: StoredJob[]
  /** The first due job after those in `startable`, and whether it has to wait for a concurrency slot of its key. */
  next?: { readonly job: StoredJob; readonly needsSlot: boolean }
  /** For each priority that was read, the first job that is not due yet. */
  readonly delayed: StoredJob[]
  /** A due job that a quota holds back. */
  heldBack?: StoredJob
  /** The write that frees the slot of a waiting retry, which kept it under a limit of 1 that has been raised since. */
  slotRelease?: Requeue | undefined
  readonly malformed: MalformedRow[]
  /** The writes for due jobs that have expired, or are postponed, and for a mark that is no longer needed. */
  readonly dismissed: Requeue[]
}

interface GroupQuery {
  readonly queue: string
  readonly hash: string
  readonly concurrency: number | undefined
  /** How many startable jobs to read. */
  readonly count: number
  readonly holdsBack: (job: StoredJob) => boolean
  readonly dismissalOf: (job: StoredJob) => Promise<Requeue | undefined>
  readonly order: CommitOrder
  /** Counts the key's running jobs that occupy no slot. */
  readonly countSlotless: (hash: string) => Promise<number>
  /** If set, no job is read. */
  readonly isPaused?: boolean
  /** A slot that counts as free, because the caller's commit completes its job. */
  readonly freedSlot?: number | undefined
}

type DueJob = StoredJob & { readonly sizeBytes: number }

/** Reads the state of a job key, and the jobs that it may start. */
export async function readGroup(context: BlockContext, query: GroupQuery): Promise<Group> {
  const { queue, hash, concurrency } = query
  const group: Group = {
    hash,
    state: undefined,
    stateRow: { key: groupKey(queue, hash, Section.state), version: absent },
    slots: new Set(),
    abortedSlots: 0,
    startable: [],
    delayed: [],
    malformed: [],
    dismissed: [],
  }
  // Starting a job moves its row, and may occupy a slot.
  const countMax = (): number =>
    Math.min(
      query.count,
      Math.floor((OPERATIONS_MAX - group.delayed.length) / (concurrency === undefined ? 2 : 3)),
    )
  const due = await readDueJobs(context, { ...query, count: countMax() }, group)
  await addSlotlessJobs(query, group)
  let [free, sizeBytes] = [freeSlots(group, query), 0]
  // A limit that was lowered may leave more slots occupied than it allows. Those of waiting retries run no job.
  const isOverfull = free < 0 && due.some(({ slot }) => slot !== undefined)
  let restarts = isOverfull ? free + (await countRetriesWithSlot(context, query)) : Number.POSITIVE_INFINITY
  for (const job of due.sort(compareJobs)) {
    const needsSlot =
      job.slot === undefined ? free-- <= 0 : restarts-- <= 0 || (free < 0 && group.abortedSlots > 0)
    if (needsSlot || group.startable.length >= countMax() || sizeBytes > BYTES_MAX) {
      group.next = { job, needsSlot }
      break
    }
    sizeBytes += job.sizeBytes
    group.startable.push(job)
  }
  // Until a job needs that slot, the retry keeps it, and so still goes first if the limit returns to 1.
  if (group.next?.needsSlot !== true) group.slotRelease = undefined
  if (concurrency === 1 && (group.next !== undefined || group.delayed.length > 0))
    await startOldest(query, group)
  return group
}

/** Counts the jobs that started before the key had a limit as occupied slots. Once none is left, the mark is deleted. */
async function addSlotlessJobs(
  { hash, concurrency, countSlotless }: GroupQuery,
  group: Group,
): Promise<void> {
  const row = group.slotlessMark
  if (row === undefined || concurrency === undefined) return
  const count = await countSlotless(hash)
  group.abortedSlots += count
  if (count === 0) group.dismissed.push({ row, operations: [{ kind: 'delete', key: row.key }] })
}

const countRetriesWithSlot = ({ store }: BlockContext, { queue, hash }: GroupQuery): Promise<number> =>
  countRange(store, {
    from: groupKey(queue, hash, Section.retriesWithSlot),
    to: groupKey(queue, hash, Section.retries),
  })

const freeSlots = (
  { slots, abortedSlots }: Group,
  { concurrency = Number.POSITIVE_INFINITY }: GroupQuery,
): number => concurrency - slots.size - abortedSlots

/** Jobs that hold a slot go first. The others go by priority, and within it retries before first attempts. */
const compareJobs = (left: StoredJob, right: StoredJob): number =>
  Number(left.slot === undefined) - Number(right.slot === undefined) ||
  right.priority - left.priority ||
  sectionOf(left).charCodeAt(0) - sectionOf(right).charCodeAt(0) ||
  left.dueAt - right.dueAt

/** Replaces the startable job of an ordered key if another one was added before it. */
async function startOldest({ hash, order, dismissalOf }: GroupQuery, group: Group): Promise<void> {
  const [head] = group.startable
  if (head === undefined || sectionOf(head) !== Section.waiting || !isDue(head, 0)) return
  if (group.sorted?.priority === head.priority && group.sorted.version >= head.version) return
  const oldest = await order.oldest(hash, head)
  group.sorted = order.sorted(hash, head.priority) ?? group.sorted
  if (oldest === head) return
  group.startable.pop()
  if (oldest === undefined) {
    // The key keeps its turn, in case it is resumed before the commit.
    group.next = { job: head, needsSlot: false }
    return
  }
  const dismissal = await dismissalOf(oldest)
  if (dismissal === undefined) group.startable.push(oldest)
  else group.dismissed.push(dismissal)
  group.next = { job: head, needsSlot: dismissal === undefined }
}

/**
 * Returns the first due jobs of each section, one more than could start, and records all other rows in `group`. That takes
 * one request, one more for each long run of rows to skip, and two more if many concurrency slots are occupied.
 */
async function readDueJobs(context: BlockContext, query: GroupQuery, group: Group): Promise<DueJob[]> {
  const { store, runtime } = context
  const { queue, hash, concurrency, count, holdsBack } = query
  const prefix = groupKey(queue, hash)
  const nowMs = runtime.clock.wallMs()
  // Each slot is either occupied or lets a job start, and a freed one does both. The state and the next job add two rows.
  const slotsAndJobs = concurrency === undefined ? count : Math.min(concurrency, SLOTS_PER_PAGE + count)
  const pageRows = 2 + slotsAndJobs + (query.freedSlot === undefined ? 0 : 1)
  const afterSlots = prefixEnd(groupKey(queue, hash, Section.slots))!
  const due: DueJob[] = []
  let section = { name: '', jobs: 0, sizeBytes: 0 }
  let readsSlots = false
  /** Rows with this key prefix are skipped, because no further job of that section or priority can start. */
  let skipped: string | undefined
  for (let from = prefix; ;) {
    const [to, limit] = readsSlots
      ? [afterSlots, 2 * CONCURRENCY_MAX]
      : [prefixEnd(prefix), pageRows + group.dismissed.length]
    let rowCount = 0
    for await (const row of store.range({ from, to }, { limit, pageSize: limit })) {
      rowCount++
      from = Buffer.concat([row.key, Buffer.of(0)])
      const rest = text(row.key.subarray(prefix.length))
      if (skipped !== undefined && rest.startsWith(skipped)) continue
      skipped = undefined
      if (rest === Section.state) {
        group.state = decodeState(row.value)
        group.stateRow = { key: row.key, version: row.version }
        // A scan precedes the state that records it, unless a copy to another store has lowered the versions.
        const { sorted } = group.state
        if (sorted && sorted.version < row.version) group.sorted = sorted
        continue
      }
      if (rest === SLOTLESS_MARK) {
        group.slotlessMark = row
        continue
      }
      if (rest[0] === Section.slots) {
        const slot = Number(rest.slice(2))
        if (slot === query.freedSlot) continue
        if (row.value.length === 0) group.slots.add(slot)
        else if (await isMarkValid(context, row)) group.abortedSlots++
        continue
      }
      if (query.isPaused) return due
      const job = decodeJobOrError(row)
      if (job instanceof Error) {
        group.malformed.push({ row, error: job })
        continue
      }
      if (!isDue(job, nowMs) || holdsBack(job)) {
        // The next job of this retry's debounce key may be behind other jobs, where no worker would look at it.
        const superseded =
          job.slot !== undefined && job.debounce && mayBeOutdated(job) && (await query.dismissalOf(job))
        if (superseded) {
          group.dismissed.push(superseded)
          continue
        }
        if (isDue(job, nowMs)) group.heldBack ??= job
        else group.delayed.push(job)
        if (job.slot !== undefined && !job.isUnordered && concurrency !== 1)
          group.slotRelease ??= {
            row: { key: row.key, version: row.version },
            operations: postpone(runtime, queue, job, job.dueAt),
          }
        skipped = `${rest[0]}\0${rankOf(job.priority)}\0`
        continue
      }
      const dismissal = mayBeDismissed(job) && (await query.dismissalOf(job))
      if (dismissal) {
        if (group.dismissed.push(dismissal) < DISMISSED_MAX) continue
        group.next = { job, needsSlot: false }
        return due
      }
      due.push({ ...job, sizeBytes: row.value.length })
      if (rest[0] !== section.name) section = { name: rest[0]!, jobs: 0, sizeBytes: 0 }
      const wanted = job.slot === undefined ? Math.min(count, freeSlots(group, query)) : count
      if (section.jobs++ >= wanted || section.sizeBytes > BYTES_MAX) skipped = section.name
      if (skipped === Section.waiting) return due
      section.sizeBytes += row.value.length
    }
    if (readsSlots) from = afterSlots
    else if (rowCount < limit) return due
    else if (skipped !== undefined) from = prefixEnd(groupKey(queue, hash, skipped))!
    readsSlots = compareBytes(from, afterSlots) < 0
  }
}

export function decodeState(value: Uint8Array): GroupState {
  try {
    return { ...(JSON.parse(text(value)) as GroupState) }
  } catch {
    // A malformed state can be ignored, because it only affects when the key is served. The key's jobs and slots have
    // rows of their own, and the next write replaces the state.
    return {}
  }
}
