import { DureError } from '../../foundation/errors.ts'
import { groupBy } from '../../foundation/group-by.ts'
import { inOrder, type Place } from './waiter.ts'

interface Wait {
  readonly waiting: Place
  /** Who has to go first. */
  readonly behind: Place
}

/** Whether a call runs inside the function of another one, or is that one: then the other one ends only after it. */
export const isWithin = (owner: string, outer: string): boolean =>
  owner === outer || owner.startsWith(`${outer}/`)

/**
 * A circle of calls, each waiting for the next one, that begins with this wait; undefined when there is none. A call waits for its own
 * turn, and for all that is called inside its function. A lock of several permits makes no circle: another holder may let go.
 */
export function findCircle(places: readonly Place[], from: Place): readonly Wait[] | undefined {
  const queues = groupBy(places, ({ name }) => name)
  const waits = places.filter(({ state }) => state === 'waits')
  const seen = new Set<string>()
  const search = (waiting: Place, path: readonly Wait[]): readonly Wait[] | undefined => {
    if (waiting.permits > 1) return undefined
    for (const behind of inOrder(queues.get(waiting.name) ?? [])) {
      if (behind.version === waiting.version) return undefined
      const next = [...path, { waiting, behind }]
      if (isWithin(from.owner, behind.owner)) return next
      if (seen.has(behind.owner)) continue
      seen.add(behind.owner)
      for (const further of waits) {
        if (!isWithin(further.owner, behind.owner)) continue
        const circle = search(further, next)
        if (circle !== undefined) return circle
      }
    }
    return undefined
  }
  return search(from, [])
}

/** The same for the same circle, wherever it begins. */
export const nameOfCircle = (circle: readonly Wait[]): string =>
  circle
    .map(({ waiting, behind }) => `${waiting.version} ${behind.version}`)
    .sort()
    .join()

/** Who came last goes: it has waited the least. */
export const isYoungest = (circle: readonly Wait[], place: Place): boolean =>
  circle.every(({ waiting }) => waiting.version <= place.version)

export function deadlock(circle: readonly Wait[]): DureError {
  const lines = circle.map(
    ({ waiting, behind }) =>
      `  ${waiting.by} waits for "${waiting.name}", which ${behind.by} ${verb(behind)}`,
  )
  return new DureError(
    'deadlock',
    `these wait for each other, and this wait is the youngest, so it ends:\n${lines.join('\n')}\nTake locks in the same order everywhere, or all at once: lock(['a', 'b'], …)`,
    { retryable: true },
  )
}

/** Of a function that asks for what it runs under. */
export const lockedInside = (name: string): DureError =>
  new DureError(
    'deadlock',
    `asked for the lock "${name}" inside a function that runs while it is held: it would wait for itself. Take it once, outside`,
  )

const verb = ({ state }: Place): string => (state === 'holds' ? 'holds' : 'waits for before it')
