import type { Backlog } from './backlog.ts'
import { seconds } from './findings.ts'
import { SAMPLE_MS, type SlowWorld } from './slow-world.ts'

/** How far a report may be from the truth. Reports are periodic, and the latest writes are always in flight. */
const TOLERANCE_MS = 3_000
const SETTLE_MS = 10_000
const STEADY_MS = 3_000

/**
 * Checks a report that says "caught up", such as `ready` or `healthy`. Whenever it is made, the writes that were
 * acknowledged by then must arrive within the tolerance, because an operator may now stop another node.
 */
export function checkClaim(
  world: SlowWorld,
  rule: string,
  isClaimed: () => boolean,
  backlogs: readonly Backlog[],
): void {
  world.keepSampling(() => {
    if (!isClaimed()) return
    const claimedAtMs = world.nowMs
    world.simulation.after(TOLERANCE_MS, () => {
      if (backlogs.every(({ sinceMs }) => sinceMs > claimedAtMs)) return
      const missing = backlogs.flatMap((backlog) => backlog.missing)
      const count = missing.filter(({ acknowledgedAtMs }) => acknowledgedAtMs <= claimedAtMs).length
      const observed = `reported at ${seconds(claimedAtMs)}; ${seconds(TOLERANCE_MS)} later, ${count} earlier writes were missing`
      world.findings.add('report', rule, observed)
    })
  })
}

/** Checks that a reported lag is no shorter than the true one. Each is given as the time at which the wait began. */
export function checkLag(
  world: SlowWorld,
  rule: string,
  reportedSinceMs: number | undefined,
  trueSinceMs: number,
): void {
  const { nowMs } = world
  const [reportedMs, trueMs] = [nowMs - (reportedSinceMs ?? nowMs), nowMs - trueSinceMs]
  if (reportedMs >= trueMs - TOLERANCE_MS) return
  const observed = `at ${seconds(nowMs)} it was ${seconds(trueMs)}, and reported as ${seconds(reportedMs)}`
  world.findings.add('report', rule, observed)
}

/** Checks the opposite error: what has caught up says so soon, and keeps saying so while the load continues. */
export async function checkSettles(world: SlowWorld, rule: string, isClaimed: () => boolean): Promise<void> {
  await world.sleep(SETTLE_MS)
  for (const endMs = world.nowMs + STEADY_MS; world.nowMs < endMs; await world.sleep(SAMPLE_MS))
    if (!isClaimed()) world.findings.add('report', rule, `not reported at ${seconds(world.nowMs)}`)
}
