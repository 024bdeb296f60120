const { nextTick } = process
const { setImmediate: breathe } = globalThis
const settled = Promise.resolve()

/** How long simulation steps may run before they yield to the event loop. */
const SLICE_MS = 50

/**
 * `enter` is called before a batch of simulation steps and `leave` after it. Between two batches, other code of the
 * process runs, such as timers and I/O callbacks.
 */
export interface StepHooks {
  enter(): void
  leave(): void
}

/**
 * Calls `step` until it returns false, each time after the microtask queue has drained.
 *
 * Node runs a `nextTick` callback once the microtask queue is empty. So a tick requested from inside a promise callback
 * runs exactly when no promise callback is pending. This is the cheapest way to wait for that moment, because it needs
 * no event-loop iteration. The event loop gets to run every 50 ms.
 */
export function eachAfterMicrotasks(step: () => boolean, guard: StepHooks): Promise<void> {
  return new Promise((resolve, reject) => {
    let calls = 0
    let sliceEndMs = 0

    const soon = (): void => nextTick(turn)
    const begin = (): void => {
      sliceEndMs = now() + SLICE_MS
      guard.enter()
      // Request the first step from a promise callback, like all later steps, so that microtasks drain before it.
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
    // Start in a later event-loop iteration, so that the caller's own code continues before `guard.enter` is called.
    breathe(begin)
  })
}

const realNow = performance.now.bind(performance)
const now = (): number => realNow()
