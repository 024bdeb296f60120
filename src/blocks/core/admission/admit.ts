import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import type { BlockContext } from '../block-context.ts'
import { inFlight } from '../monitor.ts'
import { CALL_TIMEOUT_MS, type CallKind, CallQueue } from './call-queue.ts'

/** The queues of each store that have a request in flight, by the name of their kind. */
const queuesByStore = new WeakMap<KeyValueStore, Map<string, CallQueue>>()

export interface AdmittedKind extends CallKind {
  /** Set if `dure.close` does not wait for these calls otherwise: the name under which it does while they are queued. */
  readonly closesAs?: string
  /** Whether the call shares its request with those in flight. Fewer of them would not be faster, so it never counts as slow. */
  readonly isBatched?: boolean
}

/** Returns the queue of a kind. Do not keep it: it is dropped when it is idle. */
export function callQueueOf(context: BlockContext, kind: CallKind): CallQueue {
  const { store } = context
  let queues = queuesByStore.get(store)
  if (queues === undefined) queuesByStore.set(store, (queues = new Map()))
  const known = queues.get(kind.name)
  if (known !== undefined) return known
  const queue: CallQueue = new CallQueue(context, kind, () => {
    if (queues.get(kind.name) === queue) queues.delete(kind.name)
  })
  queues.set(kind.name, queue)
  return queue
}

/** Whether new calls of this kind have to wait. */
export const isInBurst = ({ store }: BlockContext, kind: CallKind): boolean =>
  queuesByStore.get(store)?.get(kind.name)?.hasRoom === false

/**
 * Calls `send` at once with `options`, or in a burst later, with the time that is left. `send` must wait only for the store,
 * and never for the application or for another call of the same kind.
 */
export function admit<Options extends CallOptions | undefined, Result>(
  context: BlockContext,
  kind: AdmittedKind,
  options: Options,
  send: (options: Options) => Promise<Result>,
): Promise<Result> {
  // The store rejects options that are not an object. An SQL transaction may hold the lock that the others wait for.
  if (!isOptions(options) || (options as SqlCallOptions | undefined)?.tx) return send(options)
  const queue = callQueueOf(context, kind)
  const timeoutMs = kind.isBatched ? Number.POSITIVE_INFINITY : (options?.timeoutMs ?? CALL_TIMEOUT_MS)
  if (queue.hasRoom) return queue.track(send(options), true, timeoutMs)
  const queued = queue.enqueue(options ?? {}, (leftMs) =>
    queue.track(send({ ...options, timeoutMs: leftMs }), true, timeoutMs),
  )
  return kind.closesAs === undefined ? queued : inFlight(context, kind.closesAs, queued)
}

const isOptions = (options: unknown): boolean =>
  options === undefined || (typeof options === 'object' && options !== null && !Array.isArray(options))
