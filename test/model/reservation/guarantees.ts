import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Reserve } from './generator.ts'

/** A call of `dure.reserve`. */
export interface Call {
  readonly name: string
  readonly drawn: Reserve
  /** False for a call that repeated an id. */
  hasRun: boolean
  /** Whether one of its requests met a broken service. */
  hasMetFault: boolean
  /** The parts whose participants have acknowledged a try, and no decision yet. */
  readonly holds: Set<number>
  /** The duration of the call, if it ended while it had holds. */
  leftHoldsAfterMs?: number
  /** Absent while the call is pending. */
  outcome?: 'confirmed' | 'cancelled' | 'unknown'
  /** For each part, the phases that its participant has committed, such as `try,confirm`. */
  phases: readonly string[]
}

interface History {
  readonly calls: readonly Call[]
  readonly hasLostWorkers: boolean
}

const CONFIRMED = 'try,confirm'
const describe = ({ name, outcome, phases }: Call): string =>
  `${name} is ${outcome}, with [${phases.join('] [')}]`

const canConfirm = ({ parts, ending }: Reserve): boolean =>
  ending === 'return' && parts.every(({ use, isSoldOut }) => use === 'catch' || !isSoldOut)

export const guarantees = defineGuarantees<History>('reservation', {
  *'a reservation is confirmed only if every required part is'({ calls }) {
    for (const call of calls) {
      const { drawn, outcome, phases } = call
      const isWhole = drawn.parts.every(({ use }, at) => use === 'catch' || phases[at] === CONFIRMED)
      if (outcome !== 'confirmed' && !phases.includes(CONFIRMED)) continue
      yield APPLIED
      if (!(isWhole && canConfirm(drawn))) yield describe(call)
    }
  },

  *'a cancelled reservation confirms nothing'({ calls }) {
    for (const call of calls) {
      if (call.outcome !== 'cancelled') continue
      yield APPLIED
      if (call.phases.includes(CONFIRMED)) yield describe(call)
    }
  },

  *'a cancelled reservation waits 3 seconds for its holds to be released'({ calls }) {
    for (const { name, outcome, leftHoldsAfterMs } of calls) {
      if (outcome !== 'cancelled' || leftHoldsAfterMs === undefined) continue
      yield APPLIED
      if (leftHoldsAfterMs < 3_000) yield `${name} threw after ${leftHoldsAfterMs} ms, and still had a hold`
    }
  },

  *'every hold is confirmed or cancelled once'({ calls }) {
    for (const call of calls) {
      if (call.phases.some((phases) => phases !== '')) yield APPLIED
      if (!call.phases.every((phases) => ['', CONFIRMED, 'try,cancel'].includes(phases))) yield describe(call)
    }
  },

  *'a broken service fails only its own reservations'({ calls, hasLostWorkers }) {
    if (hasLostWorkers) return
    for (const call of calls) {
      if (!canConfirm(call.drawn) || call.hasMetFault) continue
      if (calls.some(({ hasMetFault }) => hasMetFault)) yield APPLIED
      if (call.outcome !== 'confirmed') yield describe(call)
    }
  },
})
