import { utf8 } from '../../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits as storeLimits } from '../../../ports/key-value/limits.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { Stamp } from '../../core/elapsed-time.ts'
import type { Limit } from '../../limiter/sliding-window.ts'
import { ABORTED_POLL_MS } from '../aborted-handlers.ts'
import type { Batches } from '../job-handler.ts'
import type { Moment } from '../job-id.ts'
import { NEVER, type Position, type StoredJob } from '../job-rows.ts'
import { putNotice, putTurn, slotKey, turnFor, turnKey } from '../keys/group-rows.ts'
import type { PerKey } from '../keys/key-limits.ts'
import { putGate, takeStarts } from '../rate-gate.ts'
import type { Group, GroupState } from './read-group.ts'

/**
 * The head start that a previously idle job key gets in the round-robin order, like a new flow in fair queueing. The
 * key goes ahead of all keys that were served within this time. The bound keeps a stream of new keys from starving the
 * others.
 */
const HEAD_START_MS = 60_000
/**
 * How often to recheck a job key whose high-priority job is blocked because low-priority jobs hold all the key's
 * concurrency slots. A finishing job reschedules the key only at that job's low priority, so without polling the
 * high-priority job would start late.
 */
const PRIORITY_POLL_MS = 1_000
const HELD_BACK_POLL_MS = { min: 1_000, max: 60_000 } as const

/**
 * A job key that this worker has claimed for scheduling, because the key reached the front of the round-robin order or
 * received a new job.
 */
export interface Visit {
  readonly group: Group
  /** The key's claimed entries in the round-robin order. Empty if only its notice of a new job was claimed. */
  readonly turns: readonly Position[]
  readonly hasNotice: boolean
  /** The key's own limits, or else those of the queue. */
  readonly limits: PerKey
  /** The key's rate limit, if there is one, with its row and the time until it allows a job. */
  readonly gate: { readonly limit: Limit; readonly row: Comparison; readonly waitMs: number } | undefined
}

export interface PlanInput {
  readonly queue: string
  readonly visits: readonly Visit[]
  /** The number of free concurrency slots of this worker. */
  readonly free: number
  /** For a batch worker, a key starts one batch per turn. */
  readonly batches: Batches | undefined
  readonly stamp: Stamp
  /**
   * The queue position of the last row that this worker claimed. It is set only if more work is waiting behind that
   * row, and stops the claimed job keys from starting extra jobs ahead of that work.
   */
  readonly frontier: Pick<Position, 'priority' | 'dueAt' | 'order'> | undefined
  readonly nextMoment: () => Moment
}

/**
 * The changes that a commit makes for one job key. The caller adds the `run` rows of the jobs, and deletes the claimed
 * turns.
 */
export interface GroupPlan {
  readonly hash: string
  readonly started: readonly StoredJob[]
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
  /** See `GroupState.hasOneJob`. */
  readonly hasOneJob?: true | undefined
}

/** A key that could start a job now, at its place in the round-robin order. */
interface Contender {
  readonly place: Position
  readonly jobs: readonly StoredJob[]
  count: number
}

/**
 * Decides which keyed jobs start now, and where each job key goes in the round-robin order.
 *
 * Invariant: a key with a startable job is never forgotten. It always has a turn (an entry in the round-robin order), a
 * notice (a row that announces a new job), or a running job that writes a turn when it ends.
 */
export function planTurns(input: PlanInput): GroupPlan[] {
  const now = input.nextMoment()
  const contenders = new Map<Visit, Contender>()
  const filling = new Map<Visit, number>()
  const plans: GroupPlan[] = []
  const visits = input.visits.filter((visit) => {
    const { hash, slotRelease } = visit.group
    if (slotRelease !== undefined) {
      // It is part of a plan, because that commit compares the limits. The notice brings the key back at once.
      const operations = [...slotRelease.operations, putNotice(input.queue, hash)]
      plans.push({ hash, started: [], comparisons: [slotRelease.row], operations })
      return false
    }
    const { jobs, filledAt } = readyJobs(input, visit, now.atMs)
    if (filledAt !== undefined) filling.set(visit, filledAt)
    if (jobs.length === 0) return true
    const priority = Math.max(...jobs.map((job) => job.priority))
    const queued = queuedTurn(visit)
    if (queued === undefined || queued.dueAt > now.atMs || queued.priority < priority) {
      contenders.set(visit, { place: placeOf(visit, priority, input.nextMoment), jobs, count: 0 })
      return true
    }
    // The job key is already waiting in the round-robin order, so start nothing now. Rewrite its entry, in case another
    // worker has just consumed that entry without seeing the new job.
    plans.push({
      hash,
      started: [],
      comparisons: [],
      operations: [putTurn(input.queue, queued, false)],
    })
    return false
  })
  const inOrder = [...contenders].sort(([, left], [, right]) => comparePlaces(left.place, right.place))
  shareSlots(
    inOrder.map(([, contender]) => contender),
    input,
  )
  // Requeue the served job keys at the back of the round-robin, keeping their relative order.
  for (const [visit, contender] of inOrder) plans.push(planOf(input, visit, contender))
  for (const visit of visits)
    if (!contenders.has(visit)) plans.push(planOf(input, visit, undefined, filling.get(visit)))
  return plans
}

/** The time at which a key's rate limit allows another job, unless it does now. */
function opensAt({ gate, group: { state } }: Visit, nowMs: number): number | undefined {
  if (gate === undefined) return undefined
  // Turns are due at whole milliseconds, so a fraction is not worth another turn.
  const atMs = Math.max(nowMs + Math.floor(gate.waitMs), state?.hasGate ? 0 : (state?.nextAt ?? 0))
  return atMs > nowMs ? atMs : undefined
}

/** The jobs that a key may start now, given its rate limit. While its batch fills there are none, until `filledAt`. */
function readyJobs(
  { batches }: PlanInput,
  visit: Visit,
  nowMs: number,
): { readonly jobs: readonly StoredJob[]; readonly filledAt?: number } {
  const { startable, next } = visit.group
  const { concurrency } = visit.limits
  let size = Number.POSITIVE_INFINITY
  if (visit.gate) size = takeStarts(visit.gate.limit, (opensAt(visit, nowMs) ?? nowMs) - nowMs, size).count
  if (startable.length === 0 || size === 0) return { jobs: [] }
  if (batches === undefined) return { jobs: startable.slice(0, size) }
  const jobs = startable.filter((job, at) => {
    size = Math.min(
      size,
      concurrency ?? size,
      batches.sizeFor(concurrency === undefined ? job : { ...job, slot: 0 }),
    )
    return at < size
  })
  const firstAt = Math.min(...jobs.map(({ dueAt }) => dueAt))
  const filledAt = firstAt + batches.waitMs
  const mayGrow = jobs.length < size && next === undefined
  // The first job may also be ahead of this clock. Waiting must neither add that skew, nor let a job expire.
  const mayWait =
    Math.abs(nowMs - firstAt) < batches.waitMs &&
    jobs.every(({ expiresAt = NEVER }) => expiresAt > filledAt + batches.waitMs)
  return mayGrow && mayWait ? { jobs: [], filledAt } : { jobs }
}

/**
 * Returns the job key's turn that still waits in the round-robin order. Undefined if it has none, or if this worker has
 * just claimed it.
 */
function queuedTurn({ group, turns }: Visit): Position | undefined {
  const turn = group.state?.turn
  return turn !== undefined && turns.some((each) => comparePlaces(each, turn) === 0) ? undefined : turn
}

function placeOf({ group, turns }: Visit, priority: number, nextMoment: () => Moment): Position {
  const id = group.hash
  const [earliest] = turns.map((turn) => ({ ...turn, priority })).sort(comparePlaces)
  const now = nextMoment()
  if (earliest !== undefined && earliest.dueAt <= now.atMs) return earliest
  const { dueAt, order } = group.startable[0]!
  if (group.state !== undefined) return { id, priority, dueAt: now.atMs, order: now.order }
  return { id, priority, dueAt: Math.max(0, Math.min(dueAt, now.atMs) - HEAD_START_MS), order }
}

type Place = NonNullable<PlanInput['frontier']>

const comparePlaces = (left: Place, right: Place): number =>
  right.priority - left.priority || left.dueAt - right.dueAt || (left.order ?? 0) - (right.order ?? 0)

/** Divides the worker's free concurrency slots among the job keys: by priority, and round-robin within a priority. */
function shareSlots(contenders: readonly Contender[], { free, frontier, batches }: PlanInput): void {
  const mayStart = ({ place, jobs, count }: Contender): boolean => {
    if (count === jobs.length) return false
    if (frontier === undefined) return true
    return count === 0 ? comparePlaces(place, frontier) <= 0 : jobs[count]!.priority > frontier.priority
  }
  const priorityOf = ({ place, jobs, count }: Contender): number =>
    count === 0 ? place.priority : jobs[count]!.priority
  let remaining = free
  let calls = batches?.free ?? free
  for (let round = contenders.filter(mayStart); round.length > 0; round = round.filter(mayStart)) {
    const highest = Math.max(...round.map(priorityOf))
    for (const contender of round) {
      if (remaining === 0 || calls === 0) return
      if (priorityOf(contender) !== highest) continue
      const count = batches === undefined ? 1 : Math.min(remaining, contender.jobs.length)
      contender.count += count
      remaining -= count
      calls--
    }
  }
}

/** Adds what a job with a key records when it starts. */
export const asStarted = (waiting: StoredJob, { concurrency }: PerKey): StoredJob => ({
  ...waiting,
  addedIn: waiting.addedIn ?? waiting.version,
  isUnordered: concurrency !== 1,
})

function planOf(
  input: PlanInput,
  visit: Visit,
  contender: Contender | undefined,
  filledAt?: number,
): GroupPlan {
  const { queue } = input
  const { limits } = visit
  const { hash, state, stateRow, startable, delayed, sorted } = visit.group
  const now = input.nextMoment()
  const comparisons: Comparison[] = [stateRow]
  const operations: Operation[] = []
  const slots = new Set(visit.group.slots)
  const started = startable.slice(0, contender?.count ?? 0).map((waiting): StoredJob => {
    const job = asStarted(waiting, limits)
    comparisons.push({ key: job.key, version: job.version })
    operations.push({ kind: 'delete', key: job.key })
    if (limits.concurrency === undefined || job.slot !== undefined) return job
    let slot = 0
    while (slots.has(slot)) slot++
    slots.add(slot)
    comparisons.push({ key: slotKey(queue, hash, slot), version: absent })
    operations.push({ kind: 'put', key: slotKey(queue, hash, slot), value: utf8('') })
    return { ...job, slot }
  })
  let nextAt = opensAt(visit, now.atMs)
  let hasGate = nextAt === undefined ? undefined : state?.hasGate
  if (visit.gate !== undefined && started.length > 0) {
    const { closedMs } = takeStarts(visit.gate.limit, 0, started.length)
    comparisons.push(visit.gate.row)
    operations.push(putGate(visit.gate.row.key, { ...input.stamp, closedMs }))
    nextAt = now.atMs + closedMs
    hasGate = true
  }
  const running = started.map((job) => job.priority)
  if (visit.group.slots.size > 0 && state?.priority !== undefined) running.push(state.priority)
  const priority = slots.size > 0 && running.length > 0 ? Math.min(...running) : undefined
  const wasPassedOver = contender !== undefined && started.length === 0
  const needed = wasPassedOver
    ? contender.place
    : nextTurn(visit.group, started.length, { nextAt: filledAt ?? nextAt, priority }, now)
  const { turn, dropped } = chooseTurn(queuedTurn(visit), needed, now)
  if (dropped !== undefined) operations.push({ kind: 'delete', key: turnKey(queue, dropped) })
  if (turn !== undefined) {
    const closedMs = turn.dueAt - now.atMs
    operations.push(
      putTurn(queue, turn, closedMs > 0, closedMs > 0 ? { ...input.stamp, closedMs } : undefined),
    )
  }
  // Rewrite the turn rows that schedule this key when its delayed jobs become due. They normally exist already, but a
  // turn is lost if another job with the same due time is removed, or if a worker claims the turn and dies.
  if (visit.hasNotice || turn === undefined) {
    for (const job of delayed)
      if (job.dueAt !== NEVER) operations.push(putTurn(queue, turnFor(hash, job), true))
  }

  const isScheduled = turn !== undefined || nextAt !== undefined
  const hasOneJob = !isScheduled && startsOnlyJob(visit.group, started) ? true : undefined
  const value = JSON.stringify({ turn, nextAt, hasGate, priority, sorted, hasOneJob } satisfies GroupState)
  const isIdle = turn === undefined && slots.size === 0
  if (isIdle && nextAt === undefined) {
    if (state !== undefined) operations.push({ kind: 'delete', key: stateRow.key })
  } else if (isIdle) {
    const ttlMs = Math.min(Math.ceil(nextAt! - now.atMs) + storeLimits.ttlMsMin, storeLimits.ttlMsMax)
    operations.push({ kind: 'put', key: stateRow.key, value: utf8(value), ttlMs })
  } else if (state === undefined || value !== JSON.stringify(state))
    operations.push({ kind: 'put', key: stateRow.key, value: utf8(value) })
  return { hash, started, comparisons, operations, hasOneJob }
}

/**
 * Reuses a key's queued turn if it comes early enough. Otherwise a turn in the future is dropped, because
 * `close({ whenIdle })` would wait for it. Another worker may rely on it, so a turn always takes its place.
 */
function chooseTurn(
  queued: Position | undefined,
  needed: Position | undefined,
  now: Moment,
): { readonly turn: Position | undefined; readonly dropped?: Position } {
  if (queued && needed && queued.priority >= needed.priority && queued.dueAt <= needed.dueAt)
    return { turn: queued }
  if (queued === undefined || queued.dueAt <= now.atMs) return { turn: needed }
  return { turn: needed ?? { ...queued, dueAt: now.atMs, order: now.order }, dropped: queued }
}

/** Whether a key that was idle starts one job in a slot, and has no other. */
function startsOnlyJob(group: Group, started: readonly StoredJob[]): boolean {
  const wasIdle = group.state === undefined && group.slots.size === 0 && group.abortedSlots === 0
  const hasOthers = group.startable.length > 1 || group.next !== undefined || group.delayed.length > 0
  return wasIdle && !hasOthers && started[0]?.slot !== undefined
}

/**
 * Returns a job key's next position in the round-robin order, after `started` of its jobs have started. Undefined if it
 * has no more jobs, or if a running job will reschedule the key when it ends.
 */
function nextTurn(group: Group, started: number, state: GroupState, now: Moment): Position | undefined {
  const { hash: id, startable, next, heldBack } = group
  const at = ({ priority }: StoredJob, dueAt: number): Position => ({
    id,
    priority,
    dueAt: Math.ceil(Math.max(dueAt, state.nextAt ?? 0)),
    order: now.order,
  })
  const job = startable[started] ?? (next?.needsSlot === false ? next.job : undefined)
  if (job !== undefined) return at(job, now.atMs)
  if (next !== undefined && group.abortedSlots > 0) return at(next.job, now.atMs + ABORTED_POLL_MS)
  if (heldBack !== undefined) {
    const { min, max } = HELD_BACK_POLL_MS
    return at(heldBack, now.atMs + Math.min(Math.max((now.atMs - heldBack.dueAt) / 4, min), max))
  }
  const isOutranked = next !== undefined && next.job.priority > (state.priority ?? next.job.priority)
  return isOutranked ? at(next.job, now.atMs + PRIORITY_POLL_MS) : undefined
}
