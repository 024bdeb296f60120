import { DureError } from '../../../foundation/errors.ts'
import { endEventTime } from '../execution/agenda.ts'
import { type Branch, frames, type PendingCall, type Race } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import { awaitedLater } from '../execution/late-awaits.ts'
import { originOf } from '../execution/replay-failure.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { Winner } from '../steps.ts'
import { mayHaveEffect } from '../storage/saga-rows.ts'
import { abandonBranches } from './abandon.ts'
import { checkRace } from './check-steps.ts'

/** Implements `steps.race`. Its branches get their events in the one order of the run, so the first to end wins. */
export function raceStep<const Branches extends Readonly<Record<string, () => unknown>>>(
  scheduler: StepScheduler,
  name: string,
  functions: Branches,
): Promise<Winner<Branches>> {
  const run = async (call: PendingCall): Promise<Winner<Branches>> => {
    call.isRace = true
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
    const branches = Object.keys(functions).map(
      (key): Branch => ({ outer: call.frame.branch, race, key, steps: [], openMessages: new Set() }),
    )
    const values = new Map(
      branches.map((branch) => [branch.key, runBranch(scheduler, call, branch, functions[branch.key]!)]),
    )
    if (winner === undefined) {
      await decide(scheduler, call, race, values)
      if (scheduler.isLive) warnOfLateStart(scheduler, race, branches)
      for (const branch of branches) if (branch.key !== race.winner) warnOfLoser(scheduler, branch)
    }
    const value = values.get(race.winner!)
    const [settled] = await Promise.allSettled([value])
    if (settled.status === 'rejected') scheduler.failedRaces.set(name, settled.reason)
    const losers = branches.filter(({ key }) => key !== race.winner)
    // An error of the function reopens the race unless it is caught, so the losers keep their work until then.
    if (settled.status === 'rejected' && originOf(settled.reason) !== 'step')
      scheduler.onHandled.set(name, () => void abandonBranches(scheduler, losers))
    else {
      const abandoning = abandonBranches(scheduler, losers)
      if (abandoning && winner === undefined) await abandoning
    }
    // On replay, parallel steps (including this race) return in their recorded completion order. Reserve the race's
    // place in that order only after its winning branch has finished. Otherwise the branch's steps could wait for the
    // race while the race waits for them.
    if (winner !== undefined) scheduler.timelines.of(call).replay(call, existing!)
    return { name: race.winner, value: await value } as Winner<Branches>
  }
  return scheduler.track(name, run)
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
  // The record of the decision would become the stop point.
  const held = call.frame.handler ? undefined : scheduler.holdInPast(call, scheduler.stopPoint.position)
  if (held !== undefined) await held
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

/** A race that begins after its deadline gives its steps no time, so a branch may lose before it gets to its messages. */
function warnOfLateStart(
  { journal, mailbox, calls }: StepScheduler,
  race: Race,
  branches: readonly Branch[],
): void {
  const [first = ''] = branches.find(({ key }) => key === race.winner)!.steps
  const { kind, untilMs = 0, beganAt = 0 } = journal.steps.get(first) ?? {}
  if (kind !== 'sleep' || untilMs >= beganAt) return
  const missed = mailbox.waiting.find(({ sentAt = Infinity }) => sentAt <= untilMs)
  if (missed === undefined) return
  calls.warnOnce(
    'saga-catching-up',
    race.name,
    `the race ${race.name} of the run ${journal.claimed.id} began after its deadline, and has ended without the message ${missed.name}, which was sent in time. If a branch should have taken it, move that branch's earlier steps before the race`,
  )
}

/** Warns if a branch that has just lost gives back a message that it has acted on, or leaves one half handled. */
function warnOfLoser({ journal, calls, isLive }: StepScheduler, branch: Branch): void {
  if (!isLive) return
  // A handler that is still running may have no record yet.
  const hasEffect = (step: string): boolean =>
    !journal.steps.has(step) || mayHaveEffect(step, journal.steps.get(step)!)
  const received = branch.steps.findIndex((step) => journal.steps.get(step)?.received !== undefined)
  const acted = branch.steps.slice(received + 1).find((step) => hasEffect(step))
  if (received !== -1 && acted !== undefined)
    calls.warnOnce(
      'message-returned',
      branch.race.name,
      `the branch ${branch.key} has lost the race ${branch.race.name}, and gives back the message of the step ${branch.steps[received]}, although the step ${acted} has acted on it. It can be received again: to handle each message once, use steps.messages`,
    )
  for (const step of branch.openMessages)
    calls.warnOnce(
      'message-interrupted',
      step,
      `the branch ${branch.key} has lost the race ${branch.race.name} while it was handling the message of the step ${step}, so the rest of the loop's body does not run: move the steps that must complete behind the race`,
    )
}
