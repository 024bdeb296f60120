const { nextTick } = process
const { setImmediate: breathe } = globalThis
const settled = Promise.resolve()

/** The longest time for which the event loop is blocked. */
const SLICE_MS = 50

/** Called when simulated code starts and stops running, because other code of the process runs in between. */
export interface StepHooks {
  enter(): void
  leave(): void
}

/**
 * Calls `step` until it returns false, each time after the microtask queue has drained.
 *
 * Node runs a `nextTick` callback once the promise queue is empty. So a tick requested from inside a promise callback
 * runs exactly when nothing is left to settle. That is the cheapest such moment, and needs no event-loop iteration. The
 * event loop gets to run every 50 ms.
 */
export function eachAfterMicrotasks(step: () => boolean, guard: StepHooks): Promise<void> {
  return new Promise((resolve, reject) => {
    let calls = 0
    let sliceEndMs = 0

    const soon = (): void => nextTick(turn)
    const begin = (): void => {
      sliceEndMs = now() + SLICE_MS
      guard.enter()
      // Start from a promise callback, as every later step does.
      settled.then(soon)
    }
    const rest = (): void => {
      guard.leave()
      breathe(begin)
    }
    const turn = (): void => {
      let more: boolean
      try {
        more = step()
      } catch (error) {
        guard.leave()
        reject(error)
        return
      }
      if (!more) {
        guard.leave()
        resolve()
      } else if ((++calls & 63) === 0 && now() > sliceEndMs) {
        settled.then(() => nextTick(rest))
      } else {
        settled.then(soon)
      }
    }
    // Deferred, so that the caller's own code continues first, outside the guard.
    breathe(begin)
  })
}

const realNow = performance.now.bind(performance)
const now = (): number => realNow()
