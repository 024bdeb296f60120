import { SeededRandom } from '../../../src/runtime/seeded-random.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { runOnDure } from './application.ts'
import { guarantees } from './guarantees.ts'
import type { History } from './history.ts'
import { drawTiming, type Mode } from './modes.ts'
import { describeOutcome } from './outcome.ts'
import type { Program } from './program.ts'
import { referenceOutcome } from './reference.ts'

const ENDS_AS_PLAIN_FUNCTION = new Guarantee('saga-replay', 'a run ends as the plain function does')

/** How many timings must leave the reference's outcome unchanged, before a different outcome on Dure is a violation. */
const TIMINGS = 300

/**
 * Runs a program on Dure, and throws a `Violation` if it breaks a guarantee. The result says whether its outcome equals
 * that of the plain function, or differs because the program depends on timing.
 */
export async function checkProgram(program: Program, mode: Mode): Promise<'equal' | 'depends on timing'> {
  const history = await runOnDure(program, mode)
  verify(guarantees, history)
  const found = outcomeOf(history)
  const expected = await referenceOutcome(program)
  if (found === expected) {
    ENDS_AS_PLAIN_FUNCTION.applied()
    return 'equal'
  }
  // A run that never ends is excused only by a timing with which the plain function never ends either.
  const isWaiting = (outcome: string) => outcome.startsWith('waiting')
  const random = new SeededRandom(1)
  for (let count = 0; count < TIMINGS; count++) {
    const other = await referenceOutcome(program, drawTiming(mode, program, random))
    if (other !== expected && (!isWaiting(found) || isWaiting(other) || isWaiting(expected)))
      return 'depends on timing'
  }
  throw new Violation(ENDS_AS_PLAIN_FUNCTION, `\nDure:  ${found}\nplain: ${expected}`)
}

function outcomeOf({ parent, runs }: History): string {
  const children = [...runs].filter(([, run]) => run !== parent)
  const states = new Map(children.map(([path, { final }]) => [path, final!.state]))
  return describeOutcome(parent.final!.state, parent.furthest, states)
}
