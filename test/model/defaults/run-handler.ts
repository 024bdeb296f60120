import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { handle } from '../harness/handler.ts'
import type { Process, Told, World } from '../harness/world.ts'
import type { Task } from './guarantees.ts'

export const SNOOZE_MS = 60_000

/** The error after which `onError` snoozes an event or a step. */
export class Busy extends Error {}

export type Delivery = Claim & Told & { snooze?(delayMs: number): never }

/** Runs and records an attempt. It reads the signal only if its plan says so, because Dure treats such a handler differently. */
export function runHandler(world: World, process: Process, task: Task, delivery: Delivery): Promise<void> {
  const { plan, attempts } = task
  const isSlow = plan.kind === 'is slow' && attempts.length < plan.attempts
  const behaviour = isSlow ? { durationMs: plan.durationMs, obeysSignal: plan.signal === 'ends it' } : {}
  const { signal } = isSlow && plan.signal === 'is ignored' ? new AbortController() : delivery
  const told = { signal, attempt: delivery.attempt, isLastAttempt: delivery.isLastAttempt }
  return handle(world, process, { ...task, behaviour }, told, (attempt) => {
    const failingMs = attempt.startMs - attempts[0]!.startMs
    if (plan.kind !== 'fails' || failingMs >= plan.outageMs) return
    const maySnooze = task.kind !== 'compensation' && !attempts.some(({ isSnoozed }) => isSnoozed)
    if (!maySnooze || failingMs < (plan.snoozesAfterMs ?? Infinity)) throw new Error('the dependency is down')
    attempt.isSnoozed = true
    world.log(`${task.name} snoozes`)
    delivery.snooze?.(SNOOZE_MS)
    throw new Busy()
  })
}
