import type { StepScheduler } from '../execution/step-scheduler.ts'
import { logDropped, takenMessages } from '../storage/taken-messages.ts'

/** Logs the messages that a function has left out by returning in its run's past, after `acceptChanges`. */
export function logDroppedMessages({ context, journal, stopPoint, compensations }: StepScheduler): void {
  if (stopPoint.isReached) return
  logDropped(
    context,
    journal.claimed,
    takenMessages(journal.steps).filter(
      ({ step, record }) => record.inside === undefined && !compensations.has(step),
    ),
    (messages) => `new code has ended the function before ${messages} that the run had received`,
  )
}
