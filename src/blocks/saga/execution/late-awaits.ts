import v8 from 'node:v8'
import { frames } from './call-frame.ts'

/**
 * The runs that need the hook. It slows down all promises of the process, so it is installed only while this set is not
 * empty.
 */
const owners = new Set<object>()
const derived = new WeakSet<object>()
let removeHook: (() => void) | undefined

/**
 * Marks the promises that one run of a saga function settles as handled, until the returned function is called.
 *
 * The function may start `const mail = sendMail(steps)` and await it after a long sleep. If a step in `sendMail` fails,
 * the rejected promise belongs to the application, so only a promise hook can reach it. Without the hook Node would end
 * the process, and again on every replay. Code that awaits the promise still gets the rejection.
 */
export function allowLateAwaits(owner: object): () => void {
  owners.add(owner)
  removeHook ??= installHook()
  return () => {
    owners.delete(owner)
    if (owners.size > 0) return
    removeHook?.()
    removeHook = undefined
  }
}

function installHook(): (() => void) | undefined {
  try {
    return v8.promiseHooks.onSettled(markHandled) as () => void
  } catch {
    // Deno and Bun have no promise hooks. There, only the promises that `Steps` returns are marked.
    return undefined
  }
}

function markHandled(promise: Promise<unknown>): void {
  const frame = frames.getStore()
  if (frame === undefined || frame.handler !== undefined || !owners.has(frame.owner)) return
  if (!derived.has(promise)) derived.add(promise.catch(awaitedLater))
}

/**
 * A rejection handler that only marks a promise as handled. No error is lost: the failure of the step was logged, and
 * the saga function gets it when it awaits the promise.
 */
export function awaitedLater(): void {}
