import { offerRevocationsOf } from '../../../ports/key-value/job-offers.ts'
import type {
  CallOptions,
  Comparison,
  Operation,
  ReadOptions,
} from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { inCallOrder } from '../../core/call-order.ts'
import { logOf } from '../../core/monitor.ts'
import { decodeState } from '../claim/read-group.ts'
import { queuePrefix, rowKey } from '../job-rows.ts'
import { hasLimits, type KeyControl, limitsOf, readControls, writeControl } from '../keys/control-rows.ts'
import { groupKey, hashOf, putNotice, Section, turnKey } from '../keys/group-rows.ts'
import { describeLimits, type PerKey, readLimits } from '../keys/key-limits.ts'
import { deleteSlotlessMark, putSlotlessMark } from '../keys/slotless-jobs.ts'

/** The writes for this many queues fit into the commit of the change. */
const QUEUES_PER_COMMIT = 16

/** The queue or saga whose keys are controlled. */
export interface KeyScope {
  readonly context: BlockContext
  /** Its name in messages, such as `queue mails`. */
  readonly where: string
  /** Any one of its queues. */
  readonly queue: string
  /** Returns the queues that may have jobs. A saga has one for each version. */
  queues(options: ReadOptions): Promise<readonly string[]>
  /** Counts the jobs of a key that have yet to start. */
  countBacklog(hash: string, options: ReadOptions): Promise<number>
  /** Returns further writes for the commit that changes a key. */
  readonly onChange?: (hash: string) => readonly Operation[]
}

type Change = Partial<Omit<KeyControl, 'key'>>

interface Transition {
  readonly before: KeyControl
  readonly after: KeyControl
}

interface Effects {
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
}

/** Changes the limits or the pause of a key. The concurrent calls of one process take effect in their order. */
export function changeKey(scope: KeyScope, key: string, change: Change, options: CallOptions): Promise<void> {
  const subject = `the key ${JSON.stringify(key)} of the ${scope.where}`
  const admittedAs = {
    name: `changes to the keys of the ${scope.where}`,
    advice: 'make fewer at a time',
    requests: 1,
  }
  return inCallOrder(scope.context, { subject, request: change, options, admittedAs }, async (_, call) => {
    while (!(await tryChange(scope, key, change, call)));
    if (change.isPaused !== true) return
    const offers = offerRevocationsOf(scope.context.store)
    if (offers.revokeOffer === undefined) return
    for (const queue of await scope.queues(call)) await offers.revokeOffer(queuePrefix(queue), call)
  })
}

/** Returns false if another process has changed the key, or begun to serve it, meanwhile. */
async function tryChange(scope: KeyScope, key: string, change: Change, call: CallOptions): Promise<boolean> {
  const { store } = scope.context
  const [[stored], queues] = await Promise.all([
    readControls(store, scope.queue, [hashOf(key)], call),
    scope.queues(call),
  ])
  const { row, ...control } = stored!
  const before = { key, ...control }
  const after = { ...before, ...change }
  if (before.isPaused === after.isPaused && describeLimits(before.limits) === describeLimits(after.limits))
    return true
  const first = queues.slice(0, QUEUES_PER_COMMIT)
  const effects = await Promise.all(first.map((queue) => effectsOn(scope, queue, { before, after }, call)))
  const operations = [
    ...writeControl(scope.queue, after),
    ...effects.flatMap((each) => each.operations),
    ...(scope.onChange?.(hashOf(key)) ?? []),
  ]
  const comparisons = [row, ...effects.flatMap((each) => each.comparisons)]
  if (!(await store.commit({ comparisons, operations }, call)).committed) return false
  // A saga may have got a new version meanwhile, whose workers saw the old row.
  for (const queue of await scope.queues(call)) {
    if (first.includes(queue)) continue
    while (!(await store.commit(await effectsOn(scope, queue, { before, after }, call), call)).committed);
  }
  return true
}

/** Returns the writes that make the workers of one queue apply a change at once. */
async function effectsOn(
  scope: KeyScope,
  queue: string,
  { before, after }: Transition,
  call: CallOptions,
): Promise<Effects> {
  const { store, runtime } = scope.context
  const hash = hashOf(after.key)
  const stateKey = groupKey(queue, hash, Section.state)
  const [perKey, state] = await Promise.all([
    readLimits(scope.context, queue, call),
    store.get(stateKey, call),
  ])
  const [from, to] = [limitsOf(before, perKey), limitsOf(after, perKey)]
  if (after.limits !== before.limits) warnOfLiftedLimit(scope, after.key, perKey, to)
  // A key without a state has no job that its limits hold back. Notices for many such keys would delay the others.
  // Only a visit deletes the mark, which must not outlast the key's own limits.
  const leavesMark =
    !hasLimits(after.limits) && from.concurrency === undefined && to.concurrency !== undefined
  const isIdle = !state.exists && !before.isPaused && !after.isPaused && !leavesMark
  const operations = after.isPaused || isIdle ? [] : [putNotice(queue, hash)]
  if (to.concurrency === undefined) operations.push(deleteSlotlessMark(queue, hash))
  else if (from.concurrency === undefined) operations.push(putSlotlessMark(queue, hash))
  // The gates of a rate below one a second would stay closed for too long.
  if (from.perSecond !== undefined && from.perSecond < Math.min(1, to.perSecond ?? 1)) {
    for (const name of [hash, `start ${hash}`])
      operations.push({ kind: 'delete', key: rowKey(queue, 'gate', name) })
  }
  // `close({ whenIdle })` waits for a turn that a rate limit has delayed. The key's next notice replaces it.
  const turn = state.exists ? decodeState(state.value).turn : undefined
  if (turn !== undefined && turn.dueAt > runtime.clock.wallMs())
    operations.push({ kind: 'delete', key: turnKey(queue, turn) })
  return { comparisons: isIdle ? [{ key: stateKey, version: state.version }] : [], operations }
}

/** A caller who only sets a rate may not expect that the key's jobs then lose their order. */
function warnOfLiftedLimit({ context, where }: KeyScope, key: string, perKey: PerKey, own: PerKey): void {
  for (const name of ['concurrency', 'perSecond'] as const) {
    if (perKey[name] === undefined || own[name] !== undefined) continue
    logOf(context).warnOnce(
      { event: 'limits-changed', where },
      `${where}: the limits of the key ${JSON.stringify(key)} replace perKey, so its ${name} of ${perKey[name]} no longer applies to that key: to keep it, pass it to setLimits too`,
      `lifted ${name} ${where}`,
    )
  }
}
