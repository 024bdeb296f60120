import type { Logger } from '../../foundation/logger.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { CallsInFlight } from './calls-in-flight.ts'
import { errorText } from './error-text.ts'
import { type EntryFields, Log } from './log.ts'
import type { OnTrouble } from './trouble.ts'
import type { WorkerHealth } from './worker-health.ts'

/** Tells `dure.close({ whenIdle: true })` whether a worker is idle. */
export interface IdleProbe {
  readonly where: string
  /**
   * Resolves to undefined while the worker has work that is due or in flight. Otherwise it resolves to a mark of its
   * progress, which differs from the previous one if the worker has done anything in between. `sinceMs` is when the wait
   * began, in milliseconds since 1970.
   */
  ifIdle(sinceMs: number): Promise<string | undefined>
}

/** The log of one client, and the background workers that `dure.health()` lists. */
export class Monitor {
  readonly log: Log
  readonly workers = new Set<{
    readonly health: WorkerHealth
    readonly handlerProblem?: { readonly error: unknown } | undefined
    /** Reads the part of `health` that is in the store. */
    refresh?(call: CallOptions): Promise<void>
  }>()
  /** The workers that `dure.close` shuts down. One that runs no handler waits only for the store, for `idleTimeoutMs` at most. */
  readonly closables = new Set<{
    close(options: { readonly timeoutMs: number }, idleTimeoutMs?: number): Promise<void>
  }>()
  /** The owners of the `HandlerCall`s of those workers. */
  readonly handlerOwners = new WeakSet<object>()
  readonly idleProbes = new Set<IdleProbe>()
  /** When `close` began to wait for the workers to become idle, in milliseconds since 1970. */
  idleWaitSinceMs: number | undefined
  /** The latest time at which work that is due, but waits for a predecessor, is looked at again. */
  recheckAtMs = 0
  /** Set if many stores share a server. A worker waits for the result, if there is one, before it starts. */
  turnToStart: (() => Promise<void> | undefined) | undefined
  readonly calls = new CallsInFlight()

  constructor(logger: Logger | undefined) {
    this.log = new Log(logger)
  }
}

/** The fields of a `BlockContext` that `monitorOf` needs. */
export interface Monitored {
  readonly runtime: { readonly logger?: Logger | undefined }
  readonly monitor?: Monitor
}

const fallbacks = new WeakMap<object, Monitor>()

/**
 * Returns the monitor (log and worker list) of a context. Contexts created outside `Dure`, as in CLI commands and test
 * workloads, have no monitor. They get a fallback that logs to the runtime's logger.
 */
export function monitorOf({ monitor, runtime }: Monitored): Monitor {
  if (monitor !== undefined) return monitor
  return fallbacks.getOrInsertComputed(runtime, () => new Monitor(runtime.logger))
}

export const logOf = (context: Monitored): Log => monitorOf(context).log

/** Makes `dure.close` wait for a call. `name` is the public method, such as `queue.add`. */
export const inFlight = <Result>(context: Monitored, name: string, call: Promise<Result>): Promise<Result> =>
  monitorOf(context).calls.track(name, call)

export interface TroubleReport {
  /** Only a node raises `cluster`. */
  readonly kind: Exclude<Trouble['kind'], 'cluster'>
  readonly where: string
  /** The thrown value. */
  readonly error: unknown
  /**
   * A description of what happened, such as `job 7 was dead-lettered after 5 attempts`. It excludes the block's name
   * and the error text.
   */
  readonly summary: string
  /** Additional fields of the log entry. If they include no `event`, `kind` is used as the event name. */
  readonly fields?: Partial<EntryFields>
  /** Leaves out the log entry, because too many like it were logged. */
  readonly isUnlogged?: boolean
}

/** Logs something that an operator should know, and passes it to the application's `onTrouble`. */
export function reportTrouble(
  context: Monitored,
  onTrouble: OnTrouble | undefined,
  { kind, where, error, summary, fields, isUnlogged }: TroubleReport,
): void {
  const text = errorText(error)
  const level = kind === 'failing' || kind === 'unusual' ? 'warn' : 'error'
  if (!isUnlogged)
    logOf(context)[level]({ event: kind, where, err: error, ...fields }, `${where}: ${summary}: ${text}`)
  if (onTrouble === undefined) return
  const named = typeof fields?.jobName === 'string' && { jobName: fields.jobName }
  void callHook(context, { hook: 'onTrouble', where }, () =>
    onTrouble({ kind, where, error: text, ...named }),
  )
}

/**
 * Calls an application callback such as `onError` in a later microtask. If it throws, that is logged and the result is
 * undefined.
 */
export function callHook<Result>(
  context: Monitored,
  { hook, where }: { readonly hook: string; readonly where: string },
  call: () => Result | Promise<Result>,
): Promise<Result | undefined> {
  return Promise.resolve()
    .then(call)
    .catch((err: unknown) => {
      logOf(context).error({ event: 'hook-failed', where, err }, `${where}: ${hook} threw: ${errorText(err)}`)
      return undefined
    })
}
