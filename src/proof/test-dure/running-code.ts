import { performance } from 'node:perf_hooks'
import { inheritedStorage } from '../../foundation/detached.ts'
import type { SpanDescriptor } from '../../tracing/in-span.ts'

/** A handler of the application, or the `run` of a crash test, that has not returned yet. */
interface Activity {
  /** The handler, unless this is other code. */
  readonly handler: SpanDescriptor | undefined
  /** How many of its waits `countWait` has seen. */
  waits: number
  /** Whether the process that runs this code is paused or dead. */
  readonly isStopped: () => boolean
  /** The real (not virtual) time at which this code last used Dure. */
  activeAtMs: number
  /**
   * The number of waits in progress that only the store or the virtual clock can end: watches, polls, lock waits and
   * sleeps.
   */
  virtualWaits: number
}

/** What application code can wait for between two writes: `dure.sleep`, a read, or the BEGIN of an SQL transaction. */
export type WaitKind = 'sleep' | 'read' | 'begin'

const current = inheritedStorage<Activity>()

/**
 * Tracks whether application code may be waiting for real I/O, so that virtual time does not run ahead of it. Code that
 * waits for the store or for the virtual clock does not count as waiting for real I/O.
 */
export class RunningCode {
  readonly #realWaitMs: number
  readonly #activities = new Set<Activity>()

  constructor(realWaitMs: number) {
    this.#realWaitMs = realWaitMs
  }

  get mayAwaitRealIo(): boolean {
    const sinceMs = performance.now() - this.#realWaitMs
    for (const { activeAtMs, virtualWaits, isStopped } of this.#activities)
      if (activeAtMs > sinceMs && virtualWaits === 0 && !isStopped()) return true
    return false
  }

  /** Whether the calling code is part of a handler that has not returned. */
  get includesCaller(): boolean {
    const activity = current.getStore()
    return activity !== undefined && this.#activities.has(activity)
  }

  /**
   * Counts a wait of the calling code, and returns its handler and its number of waits so far. Returns undefined for a
   * read outside a running handler, because Dure's own workers make those.
   */
  countWait(kind: WaitKind): Pick<Activity, 'handler' | 'waits'> | undefined {
    const activity = current.getStore()
    const handler = this.includesCaller ? activity?.handler : undefined
    if (activity === undefined || (kind === 'read' && handler === undefined)) return undefined
    return { handler, waits: ++activity.waits }
  }

  async track<Result>(
    run: () => Result | Promise<Result>,
    isStopped: () => boolean,
    handler?: SpanDescriptor,
  ): Promise<Result> {
    const activity = { handler, waits: 0, isStopped, activeAtMs: performance.now(), virtualWaits: 0 }
    this.#activities.add(activity)
    try {
      return await current.run(activity, run)
    } finally {
      this.#activities.delete(activity)
    }
  }
}

/** Records that the calling code is making progress. */
export function markActive(): void {
  const activity = current.getStore()
  if (activity !== undefined) activity.activeAtMs = performance.now()
}

/** Records that the calling code waits for the store or the virtual clock, until the returned function is called. */
export function beginVirtualWait(): () => void {
  let activity = current.getStore()
  if (activity !== undefined) activity.virtualWaits++
  return () => {
    if (activity === undefined) return
    activity.virtualWaits--
    activity.activeAtMs = performance.now()
    activity = undefined
  }
}
