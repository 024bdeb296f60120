import { inheritedStorage } from '../../foundation/detached.ts'

interface Clock {
  readonly nowMs: number
}

/**
 * The virtual clock of the handler that is currently running. It is async-local because concurrent tests have separate
 * clocks.
 */
const current = inheritedStorage<Clock>()
/** The virtual clocks of all running tests. Code that runs outside any handler uses the most recently added clock. */
const clocks: Clock[] = []
let installed: { readonly replaced: DateConstructor; readonly virtual: DateConstructor } | undefined

export const withClock = <Result>(clock: Clock, run: () => Result): Result => current.run(clock, run)

/** Makes `Date.now()` and `new Date()` follow a clock, until the returned function is called. */
export function installDate(clock: Clock): () => void {
  clocks.push(clock)
  if (globalThis.Date !== installed?.virtual) {
    installed = { replaced: globalThis.Date, virtual: virtualDate(globalThis.Date) }
    globalThis.Date = installed.virtual
  }
  return () => {
    if (!clocks.includes(clock)) return
    clocks.splice(clocks.indexOf(clock), 1)
    // Restore `Date` only if it is still ours. The fake timers of a test framework may have replaced or restored it.
    if (clocks.length === 0 && globalThis.Date === installed?.virtual) globalThis.Date = installed.replaced
  }
}

function virtualDate(Real: DateConstructor): DateConstructor {
  const now = (): number => {
    const own = current.getStore()
    // Use the running handler's clock, or else the most recently installed clock. Fall back to real time if all tests
    // have ended: a module that saved this fake `Date.now` can still call it then.
    return Math.floor((own !== undefined && clocks.includes(own) ? own : clocks.at(-1))?.nowMs ?? Real.now())
  }
  return new Proxy(Real, {
    apply: () => new Real(now()).toString(),
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget),
    get: (target, name, receiver) => (name === 'now' ? now : Reflect.get(target, name, receiver)),
  })
}
