import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { World } from '../harness/world.ts'
import type { Booking, Stage } from './generator.ts'

/** What the service has seen of one step of one run. */
export interface Account {
  readonly name: string
  readonly booking: Booking
  /** The items that each idempotency key holds. */
  readonly held: Map<string, Set<number>>
  /** How many requests there have been for the item of its `outage`. */
  requests: number
  undoCalls: number
  /** The keys under which a call has returned after its abort, with only some of the items. */
  readonly cutShort: Set<string>
  /** Whether a later call has booked more items under such a key, and has not returned them. */
  hasUnreturnedItems?: boolean
}

/** A run from its start or restart to its end. */
export interface Life {
  readonly state: string
  readonly result: unknown
  /** The items of each step at the end, under all of its keys. */
  readonly held: ReadonlyMap<Account, readonly number[]>
}

export interface Run {
  readonly name: string
  readonly program: readonly Stage[]
  /** By the name of the step. */
  readonly accounts: Map<string, Account>
  readonly lives: Life[]
  hasEnded: boolean
}

interface History {
  readonly world: World
  readonly runs: readonly Run[]
}

/** A step with `attempts: 1` is never repeated, so its partial result stands, with a warning. */
function mayBePartial({ world }: History, run: Run, step: string): boolean {
  const warning = `${run.name}: the step ${step} returned after its signal had aborted`
  const { attempts } = run.accounts.get(step)!.booking.options
  return attempts === 1 && world.trace.some((line) => line.includes(warning))
}

export const guarantees = defineGuarantees<History>('saga-undo', {
  *'after undone, every call of a step is compensated'({ runs }) {
    for (const { state, held } of runs.flatMap(({ lives }) => lives))
      for (const [{ name, hasUnreturnedItems }, items] of state === 'undone' ? held : []) {
        // The rule is checked for every step, but only the rarest case is counted: a repetition that has failed.
        if (hasUnreturnedItems) yield APPLIED
        if (items.length > 0) yield `${name} still holds the items [${items}]`
      }
  },

  *'after done, a step holds exactly the items of its result, and all that it wanted'(history) {
    for (const run of history.runs)
      for (const { state, result, held } of run.lives) {
        if (state !== 'done') continue
        for (const [step, returned] of Object.entries(result as Record<string, number[]>)) {
          const account = run.accounts.get(step)!
          const { name, booking } = account
          const items = held.get(account)!
          yield APPLIED
          if (`${items}` !== `${returned}`) yield `${name} returned [${returned}], and holds [${items}]`
          if (items.length < booking.items && !mayBePartial(history, run, step))
            yield `${name} holds only ${items.length} of ${booking.items} items`
        }
      }
  },
})
