import type { BlockRuntime } from './block-context.ts'

/**
 * Resolves in the next microtask. A batcher awaits this once, so that its batch includes the other calls of the current
 * tick: those of the running code and of the promise callbacks that are already queued.
 */
export const collectCurrentTick = (): Promise<void> => Promise.resolve()

/**
 * Resolves when the microtask queue is empty: every promise chain that does not wait for I/O or a timer has run to its
 * end, however long it is. The event loop may or may not have advanced.
 */
export async function afterMicrotasks(runtime: BlockRuntime): Promise<void> {
  // Enter a microtask first. `soon(run, true)` uses `process.nextTick`, whose callback runs after the pending
  // microtasks only if it was scheduled from inside a microtask.
  await collectCurrentTick()
  await new Promise<void>((resolve) =>
    runtime.soon === undefined ? runtime.timer(0, resolve) : runtime.soon(resolve, true),
  )
}
