import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { Run, Task } from './guarantees.ts'

/**
 * Runs and records an attempt, and returns its index. Only the first attempt takes time. Unlike the harness's `handle`, it
 * reads the signal only if its plan says so, because Dure treats such a handler differently.
 */
export async function runHandler(world: World, process: Process, task: Task, claim: Claim): Promise<number> {
  if (process.state === 'gone') return never()
  const { name, plan, runs } = task
  const run: Run = {
    process,
    start: world.log(`${name} starts on ${process.name}`),
    startMs: Date.now(),
    endMs: Infinity,
  }
  const index = runs.push(run) - 1
  const wait = Promise.withResolvers<void>()
  const seeAbort = (): void => {
    if (process.state === 'gone' || run.end !== undefined) return
    const line = world.log(`${name} sees an abort: ${claim.signal.reason?.code}`)
    run.abort = { line, isClosing: process.state === 'closing' }
    if (plan.onAbort !== 'returns later') wait.resolve()
  }
  const readSignal = (): void => {
    if (claim.signal.aborted) seeAbort()
    else claim.signal.addEventListener('abort', seeAbort)
  }
  const loseLease = (): void => {
    if (run.end === undefined && process.state !== 'gone') run.leaseLost ??= world.log(`${name} has no lease`)
  }
  for (const { signal } of process.connection.leases?.() ?? []) signal.addEventListener('abort', loseLease)
  try {
    if (plan.onAbort !== 'ignores it' && plan.onAbort !== 'reads its signal late') readSignal()
    if (index === 0 && plan.blocksMs) world.pause(process, plan.blocksMs)
    process.connection.runtime.timer(index === 0 ? plan.durationMs : 0, wait.resolve)
    await wait.promise
    if (plan.onAbort === 'reads its signal late') readSignal()
    if (plan.onAbort === 'throws') claim.signal.throwIfAborted()
    if (run.abort !== undefined) return index
    run.hasWorked = true
    if (plan.confirms) await process.dure.transact(async (tx) => tx.confirm(claim))
    run.hasFinished = true
    return index
  } finally {
    run.end = world.log(`${name} ${run.hasFinished ? 'has finished' : 'ends unfinished'}`)
    run.endMs = Date.now()
  }
}
