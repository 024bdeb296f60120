import { mayGainUndo } from '../attempt/compensation.ts'
import type { Journal } from '../storage/journal.ts'
import { hasLost, type PendingCall } from './call-frame.ts'
import type { StepCalls } from './step-calls.ts'
import type { StopPoint } from './stop-point.ts'

interface Replay {
  readonly calls: StepCalls
  readonly journal: Journal
  readonly stopPoint: StopPoint
  readonly compensations: ReadonlyMap<string, unknown>
}

/** A pending call without a record in the run's past. A replay for compensations does not get past it. */
export function stalledAt({ calls, journal, stopPoint }: Replay): string | undefined {
  const isNew = ({ name, frame, position, isRace, isTurn }: PendingCall): boolean => {
    if (position === undefined || isRace || hasLost(frame.branch) || journal.steps.has(name)) return false
    // A loop also gets to a later turn by passing over a message that this code does not list.
    return !(isTurn && !name.endsWith(' 1')) && !stopPoint.admits(name, position)
  }
  return calls.pending.find(isNew)?.name
}

/** A step that has no undo so far, and that the function has not called. A deploy may have given it one. */
export const unseenStep = ({ journal, compensations }: Replay): string | undefined =>
  [...journal.steps.keys()].find((name) => !compensations.has(name) && mayGainUndo(journal, name))
