import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { Plan } from './generator.ts'
import { RUNS_MAX, type Run, type Task } from './guarantees.ts'
import type { Delivery } from './targets.ts'

const SETTLED_AWAITS: Partial<Record<Plan['awaits'], number>> = {
  'a value': 1,
  'ten values': 10,
  '50 values': 50,
}
const BEFORE_CRASH_MS = 500

export const sleep = ({ connection }: Process, durationMs: number): Promise<void> =>
  new Promise((resolve) => void connection.runtime.timer(durationMs, resolve))

/** Runs and records one call of a handler. A batch follows the plan of its longest task. */
export async function runHandler(
  world: World,
  process: Process,
  tasks: readonly Task[],
  deliveries: readonly Delivery[],
): Promise<void> {
  if (process.state === 'gone') return never()
  const { clock } = process.connection.runtime
  const names = tasks.map(({ name }) => name).join(', ')
  world.log(`${names} starts on ${process.name}, at ${world.timeOf(clock.wallMs())}`)
  const runs = tasks.map((task, at) => {
    const run: Run = { process, attempt: deliveries[at]!.attempt, startMs: clock.wallMs(), endMs: Infinity }
    task.runs.push(run)
    return run
  })
  const task = tasks.reduce((left, right) => (computeMsOf(right) > computeMsOf(left) ? right : left))
  try {
    if (task.plan === 'crashes' && task.runs.length === 1) {
      await sleep(process, BEFORE_CRASH_MS)
      world.crash(process, names)
      return await never()
    }
    // A task that has run too often ends, so that the scenario reaches its checks.
    if (
      task.plan !== 'crashes' &&
      task.runs.length <= RUNS_MAX &&
      !(await follow(task.plan, process, deliveries[0]!))
    )
      return
    for (const run of runs) run.hasFinished = true
  } finally {
    for (const run of runs) run.endMs = clock.wallMs()
    world.log(
      `${names} ${runs[0]!.hasFinished ? 'has finished' : 'ends unfinished'} on ${process.name}, at ${world.timeOf(clock.wallMs())}`,
    )
  }
}

const computeMsOf = ({ plan }: Task): number => (plan === 'crashes' ? 0 : plan.computeMs)

/** Returns whether the handler has done all its work. */
async function follow(plan: Plan, process: Process, delivery: Delivery): Promise<boolean> {
  // Dure notices whether a handler reads its signal.
  const signal = plan.signal === 'is ignored' ? undefined : delivery.signal
  for (let left = SETTLED_AWAITS[plan.awaits] ?? 0; left > 0; left--) await undefined
  if (plan.awaits === 'a timer') await sleep(process, 50)
  if (plan.awaits === 'the store') await process.dure.cursor()
  for (let part = 0; part < plan.parts; part++) process.connection.compute!(plan.computeMs / plan.parts)
  if (plan.thenWaitsMs > 0) await sleep(process, plan.thenWaitsMs)
  if (plan.signal === 'makes it throw') signal!.throwIfAborted()
  return !(plan.signal === 'makes it return' && signal!.aborted)
}
