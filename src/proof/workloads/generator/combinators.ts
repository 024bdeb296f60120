import { assert } from '../../../foundation/assert.ts'
import { type Asking, call, done, type Generator, type Request, wait } from './generator.ts'

/** The polling interval of a worker that waits for other workers to finish. */
const BARRIER_MS = 5

/** Creates a new request for each call, forever. */
export function repeat(make: (asking: Asking) => Request): Generator {
  return { next: (asking) => call(make(asking)) }
}

/** Yields each request once, to the first worker that asks. */
export function sequence(requests: Iterable<Request>): Generator {
  const left = requests[Symbol.iterator]()
  return {
    next() {
      const { value, done: isOver } = left.next()
      return isOver ? done : call(value)
    },
  }
}

/** Gives each worker its own generator. */
export function eachWorker(make: (worker: number) => Generator): Generator {
  const own: Generator[] = []
  return { next: (asking) => (own[asking.worker] ??= make(asking.worker)).next(asking) }
}

/**
 * Makes worker 0 repeat the request until `isOver` returns true; other workers get no calls. Used for operations that
 * must succeed once.
 */
export function until(isOver: () => boolean, request: () => Request): Generator {
  let hasBegun = false
  return {
    next({ worker }) {
      if (worker > 0 || (hasBegun && isOver())) return done
      hasBegun = true
      return call(request())
    },
  }
}

/** The delay before a worker retries a call that did not end with `ok`. */
const RETRY_MS = 500

/** Each worker retries its call until it ends with `ok`. Used for final reads, whose results are required. */
export function retried(part: Generator): Generator {
  const made = new Map<number, { readonly request: Request; retryMs: number | undefined }>()
  return {
    next({ worker, nowMs, last, ...asking }) {
      const own = made.get(worker)
      if (own !== undefined && last !== 'ok') {
        own.retryMs ??= nowMs + RETRY_MS
        if (nowMs < own.retryMs) return wait(own.retryMs - nowMs)
        own.retryMs = undefined
        return call(own.request)
      }
      const draw = part.next({ worker, nowMs, last, ...asking })
      if (draw.kind === 'call') made.set(worker, { request: draw.request, retryMs: undefined })
      else made.delete(worker)
      return draw
    },
  }
}

/**
 * Picks one of the generators in `parts` at random for each call, and drops those that are done. Weights are relative
 * (default 1).
 */
export function mix(parts: readonly (Generator | readonly [weight: number, part: Generator])[]): Generator {
  const left = parts.map((part) =>
    'next' in part ? { weight: 1, part } : { weight: part[0], part: part[1] },
  )
  return {
    next(asking) {
      while (left.length > 0) {
        const total = left.reduce((sum, { weight }) => sum + weight, 0)
        let at = asking.random.next() * total
        const found = left.findIndex(({ weight }) => (at -= weight) < 0)
        const i = found === -1 ? left.length - 1 : found
        const draw = left[i]!.part.next(asking)
        if (draw.kind !== 'done') return draw
        left.splice(i, 1)
      }
      return done
    },
  }
}

/** Alternates between two generators, across all workers. */
export function flipFlop(first: Generator, second: Generator): Generator {
  let isSecond = false
  return {
    next(asking) {
      const draw = (isSecond ? second : first).next(asking)
      if (draw.kind === 'call') isSecond = !isSecond
      return draw
    },
  }
}

/** Limits the total number of calls of all workers. */
export function limit(calls: number, part: Generator): Generator {
  let left = calls
  return {
    next(asking) {
      if (left === 0) return done
      const draw = part.next(asking)
      if (draw.kind === 'call') left--
      return draw
    },
  }
}

/** Delays the generator `part` until `delayMs` after the first call of `next`. */
export function after(delayMs: number, part: Generator): Generator {
  let beginMs: number | undefined
  return {
    next(asking) {
      beginMs ??= asking.nowMs + delayMs
      return asking.nowMs < beginMs ? wait(beginMs - asking.nowMs) : part.next(asking)
    },
  }
}

/** Ends the generator `part` once `limitMs` have passed since the first call of `next`. */
export function timeLimit(limitMs: number, part: Generator): Generator {
  let endMs: number | undefined
  return {
    next(asking) {
      endMs ??= asking.nowMs + limitMs
      if (asking.nowMs >= endMs) return done
      const draw = part.next(asking)
      return draw.kind === 'wait' ? wait(Math.min(draw.forMs, endMs - asking.nowMs)) : draw
    },
  }
}

/** Spaces the calls of all workers by intervals that are uniform between 0 and twice `meanMs`. */
export function stagger(meanMs: number, part: Generator): Generator {
  assert(meanMs >= 0, 'a mean time between calls is no less than 0')
  let nextMs: number | undefined
  return {
    next(asking) {
      nextMs ??= asking.nowMs
      if (asking.nowMs < nextMs) return wait(nextMs - asking.nowMs)
      const draw = part.next(asking)
      // If calls are behind schedule, move the schedule forward instead of catching up with a burst of calls.
      if (draw.kind === 'call')
        nextMs = Math.max(nextMs, asking.nowMs - meanMs) + 2 * meanMs * asking.random.next()
      return draw
    },
  }
}

/** Runs the generators in `parts` in sequence. Each starts when all calls of the previous one have returned. */
export function phases(parts: readonly Generator[]): Generator {
  let at = 0
  const finished = new Set<number>()
  return {
    next(asking) {
      while (at < parts.length) {
        if (!finished.has(asking.worker)) {
          const draw = parts[at]!.next(asking)
          if (draw.kind !== 'done') return draw
          finished.add(asking.worker)
        }
        if (finished.size < asking.workers || asking.open > 0) return wait(BARRIER_MS)
        finished.clear()
        at++
      }
      return done
    },
  }
}

/**
 * Divides the workers into groups of `workersPerKey`. Each group works on its own key until that key's load is done,
 * and then takes a new key, forever. This yields many short histories, which keeps the linearizability search
 * tractable.
 */
export function perKey(workersPerKey: number, make: (key: number) => Generator): Generator {
  let keys = 0
  const groups: { key: number; part: Generator; finished: Set<number> }[] = []
  const begin = () => {
    const key = keys++
    return { key, part: make(key), finished: new Set<number>() }
  }
  return {
    next(asking) {
      const group = Math.floor(asking.worker / workersPerKey)
      const members = Math.min(workersPerKey, asking.workers - group * workersPerKey)
      for (;;) {
        const own = (groups[group] ??= begin())
        if (own.finished.has(asking.worker)) return wait(BARRIER_MS)
        const draw = own.part.next(asking)
        if (draw.kind === 'call') return call({ ...draw.request, key: own.key })
        if (draw.kind === 'wait') return draw
        own.finished.add(asking.worker)
        if (own.finished.size === members) groups[group] = begin()
      }
    },
  }
}
