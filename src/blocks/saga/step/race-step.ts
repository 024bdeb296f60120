import { DureError } from '../../../foundation/errors.ts'
import { endEventTime } from '../execution/agenda.ts'
import { type Branch, frames, type PendingCall, type Race } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import { awaitedLater } from '../execution/late-awaits.ts'
import { originOf } from '../execution/replay-failure.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { Winner } from '../steps.ts'
import { checkRace } from './check-steps.ts'

/** Implements `steps.race`. Its branches get their events in the one order of the run, so the first to end wins. */
export function raceStep<const Branches extends Readonly<Record<string, () => unknown>>>(
  scheduler: StepScheduler,
  name: string,
  functions: Branches,
): Promise<Winner<Branches>> {
  const run = async (call: PendingCall): Promise<Winner<Branches>> => {
    if (!scheduler.journal.steps.has(name)) checkRace(name, functions)
    const existing = scheduler.register(call)
    const winner = (existing?.end as { readonly result?: string } | undefined)?.result
    // A compensation continues, so that such a run can still be cancelled.
    if (winner !== undefined && !Object.hasOwn(functions, winner) && !scheduler.isReplayOnly) {
      const error = new DureError(
        'invalid',
        `the race ${name} no longer has its winning branch "${winner}": restore that branch, or retry from the race`,
      )
      return scheduler.failReplay(error, name) ? never() : Promise.reject(error)
    }
    const race: Race = { name, winner, decidedAtMs: existing?.endedAt }
    const values = new Map(
      Object.entries(functions).map(([key, run]) => [
        key,
        runBranch(scheduler, call, { outer: call.frame.branch, race, key }, run),
      ]),
    )
    if (winner === undefined) await decide(scheduler, call, race, values)
    const value = values.get(race.winner!)
    const [settled] = await Promise.allSettled([value])
    if (settled.status === 'rejected') scheduler.failedRaces.set(name, settled.reason)
    // On replay, parallel steps (including this race) return in their recorded completion order. Reserve the race's
    // place in that order only after its winning branch has finished. Otherwise the branch's steps could wait for the
    // race while the race waits for them.
    if (winner !== undefined) scheduler.timelines.of(call).replay(call, existing!)
    return { name: race.winner, value: await value } as Winner<Branches>
  }
  return scheduler.track(name, run, true)
}

function runBranch(
  scheduler: StepScheduler,
  { frame }: PendingCall,
  branch: Branch,
  run: () => unknown,
): Promise<unknown> {
  const { branches } = scheduler.calls
  branches.began(branch)
  const value = frames.run({ ...frame, branch }, async () => {
    const returned = run()
    const earlier = scheduler.calls.callOf(returned)
    if (earlier?.frame.branch === branch) earlier.isBranch = true
    if (earlier === undefined || earlier.frame.branch === branch) return returned
    // This branch just returns the promise of a step that was started outside the branch, such as a sleep that several
    // races share as their deadline. That step may have ended long ago, after an event that another branch waits for.
    branches.forget(branch)
    earlier.isShared = true
    await Promise.allSettled([returned])
    const record = scheduler.journal.steps.get(earlier.name)
    if (record !== undefined && branch.race.winner === undefined && !scheduler.isReplayOnly) {
      const shared = { name: earlier.name, frame: { ...frame, branch } }
      const eventTime = () => endEventTime(record, scheduler.nowMs())
      await scheduler.timelines.of(shared).wait({ call: shared, kind: 'shared', eventTime })
    }
    return returned
  })
  value.finally(() => branches.forget(branch)).catch(awaitedLater)
  return value
}

async function decide(
  scheduler: StepScheduler,
  call: PendingCall,
  race: Race,
  values: ReadonlyMap<string, Promise<unknown>>,
): Promise<void> {
  await new Promise<void>((resolve) => {
    for (const [key, value] of values) {
      const settled = (): void => {
        race.winner ??= key
        resolve()
      }
      value.then(
        settled,
        // The function may catch the failure of a step, so that is judged only if it throws it.
        (error) =>
          (race.winner === undefined && originOf(error) !== 'step' && scheduler.retriesAfter(error)) ||
          settled(),
      )
    }
  })
  if (scheduler.skipsAdded) return
  const endedAt = scheduler.nowMs()
  const timeline = scheduler.timelines.of(call)
  const ended = {
    end: { result: race.winner },
    firstOrder: race.firstOrder,
    endedAt,
    occurredAt: timeline.clockMs || endedAt,
  }
  scheduler.calls.locks.releaseAbandoned()
  await scheduler.begin(call, undefined, timeline.ranked(call, ended))
}
