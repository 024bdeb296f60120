import v8 from 'node:v8'
import { frames } from './call-frame.ts'

/**
 * The runs of saga functions that need the V8 promise hook, which marks their rejected promises as handled. The hook
 * slows down all promises of the process, so it is installed only while there are any. Each has a count of its requests.
 */
const owners = new Map<object, number>()
const derived = new WeakSet<object>()
let removeHook: (() => void) | undefined

/**
 * Prevents unhandled rejections in one run of a saga function: a promise hook marks each of the run's promises as
 * handled when it settles, until the returned function is called.
 *
 * The saga function may start `const mail = sendMail(steps)` and await it after a long sleep. If a step in `sendMail`
 * fails, the rejected promise was created by the application, so only a promise hook can reach it. Without the hook,
 * Node.js would end the process for the unhandled rejection, and again on every replay. Code that awaits the promise
 * still gets the rejection.
 */
export function allowLateAwaits(owner: object): () => void {
  owners.set(owner, (owners.get(owner) ?? 0) + 1)
  removeHook ??= installHook()
  return () => {
    const left = owners.get(owner)! - 1
    if (left > 0) owners.set(owner, left)
    else owners.delete(owner)
    if (owners.size > 0) return
    removeHook?.()
    removeHook = undefined
  }
}

function installHook(): (() => void) | undefined {
  try {
    return v8.promiseHooks.onSettled(markHandled) as () => void
  } catch {
    // Deno and Bun have no promise hooks. On those runtimes, only the promises that the methods of `Steps` return are
    // protected against unhandled rejections.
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
