import { describe, expect, it } from 'vitest'
import { DureError } from '../../../foundation/errors.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { ClusterUnderTest } from '../../chaos/nemesis/cluster-under-test.ts'
import type { CheckResult, Verdict } from '../../verify/verdict/verdict.ts'
import { eachWorker, limit, repeat, retried } from '../generator/combinators.ts'
import { UnfinishedWork, type WorkLeft } from './backlog.ts'
import { type RunPlan, runPlan, type TestHooks, type TestRun } from './run-plan.ts'

const reads = () => repeat(() => ({ f: 'read', value: null }))

const nothingToBreak: ClusterUnderTest = {
  nodes: [],
  abilities: new Set(),
  leader: async () => undefined,
  kill: async () => {},
  start: async () => {},
  pause: async () => {},
  resume: async () => {},
  cut: async () => {},
}

const found = (verdict: Verdict): CheckResult => ({
  verdict,
  summary: `So it is: ${verdict}.`,
  anomalies: [],
  spent: { steps: 0, memoryBytes: 0 },
})

/** Ten virtual seconds of reads by two workers. A read succeeds if `isUp` returns true for that time. */
async function run(
  isUp: (nowMs: number) => boolean,
  { plan = {}, ...hooks }: TestHooks & { readonly plan?: Partial<RunPlan> } = {},
): Promise<TestRun & { readonly tookMs: number }> {
  const world = new Simulation({ seed: 1 })
  let outcome: TestRun | { readonly error: unknown } | undefined
  world.spawn('run').startNow((runtime) => {
    const beganMs = runtime.clock.monotonicMs()
    const client = {
      async invoke() {
        if (!isUp(runtime.clock.monotonicMs() - beganMs))
          throw new DureError('unavailable', 'nobody is there')
        return { type: 'ok', value: null } as const
      },
    }
    const whole: RunPlan = {
      load: reads(),
      finalReads: retried(eachWorker(() => limit(1, reads()))),
      atLeast: { read: 5 },
      open: () => client,
      check: () => found('valid'),
      ...plan,
    }
    const options = { workers: 2, ratePerSecond: 10, timeLimitMs: 10_000, timeoutMs: 1_000 }
    runPlan(runtime, nothingToBreak, whole, options, hooks).then(
      (run) => (outcome = run),
      (error: unknown) => (outcome = { error }),
    )
  })
  await world.runAwaiting(() => outcome !== undefined, { withinMs: 1_000_000 })
  if (outcome === undefined || 'error' in outcome) throw new Error('no end', { cause: outcome?.error })
  return { ...outcome, tookMs: world.nowMs }
}

const UNANSWERED = 'The final state is not known: no final read succeeded after the faults were healed.'

describe('a run', () => {
  it('has the verdict of its check when enough calls succeeded', async () => {
    const { verdict, summary, finalFrom, history } = await run(() => true)
    expect([verdict, summary]).toEqual(['valid', 'So it is: valid.'])
    expect(history.events.slice(finalFrom)).toHaveLength(4)
  })

  it('has the verdict unknown if the store never recovers, even if all earlier calls succeeded', async () => {
    const { verdict, summary, unfinished, tookMs } = await run((nowMs) => nowMs < 9_000)
    expect([verdict, summary, unfinished]).toEqual(['unknown', UNANSWERED, UNANSWERED])
    expect(tookMs).toBeGreaterThan(60_000)
  })

  it('retries its final reads until the store recovers', async () => {
    const { verdict, tookMs } = await run((nowMs) => nowMs < 9_000 || nowMs > 15_000)
    expect(verdict).toBe('valid')
    expect(tookMs).toBeLessThan(20_000)
  })

  it('stops retrying its final reads when it is interrupted', async () => {
    const interrupted = new AbortController()
    let failures = 0
    const { verdict, tookMs } = await run((nowMs) => nowMs < 9_000, {
      signal: interrupted.signal,
      onEvent({ type }) {
        if (type === 'fail' && ++failures === 20) interrupted.abort()
      },
    })
    expect(verdict).toBe('unknown')
    expect(tookMs).toBeLessThan(20_000)
  })

  it('stays invalid if its final reads fail too, and reports both problems', async () => {
    const { verdict, summary } = await run((nowMs) => nowMs < 9_000, {
      plan: { check: () => found('invalid') },
    })
    expect([verdict, summary]).toEqual(['invalid', `So it is: invalid. ${UNANSWERED}`])
  })

  it('has the verdict unknown when too few calls were acknowledged', async () => {
    const { verdict, summary } = await run(() => true, { plan: { atLeast: { read: 1_000 } } })
    expect([verdict, summary]).toEqual([
      'unknown',
      expect.stringMatching(/^Too few calls .* 1000 are needed\.$/),
    ])
  })

  it('has the verdict unknown if its plan gives a reason why it is unfinished', async () => {
    const { verdict, summary } = await run(() => true, { plan: { unfinished: () => 'Node 3 said nothing.' } })
    expect([verdict, summary]).toEqual(['unknown', 'Node 3 said nothing.'])
  })
})

describe('final reads that wait for a backlog', () => {
  /** `leftAfter` receives the seconds since the end of the load, and returns undefined once the work is done. */
  const drain = (leftAfter: (seconds: number) => WorkLeft | undefined) =>
    run((nowMs) => {
      const left = nowMs < 10_000 ? undefined : leftAfter(Math.floor(nowMs / 1_000) - 10)
      if (left !== undefined) throw new UnfinishedWork(left)
      return true
    })

  it('continue for as long as it shrinks', async () => {
    const { verdict, tookMs } = await drain((seconds) =>
      seconds < 300 ? { sagas: 6 - Math.floor(seconds / 50) } : undefined,
    )
    expect(verdict).toBe('valid')
    expect(tookMs).toBeGreaterThanOrEqual(310_000)
  })

  it('continue while one kind of work shrinks and another grows', async () => {
    const { verdict } = await drain((seconds) =>
      seconds < 300 ? { sagas: 300 - seconds, jobs: seconds } : undefined,
    )
    expect(verdict).toBe('valid')
  })

  it.for<[string, (seconds: number) => number, number]>([
    ['never changes', () => 5, 0],
    ['shrinks and then stalls', (seconds) => Math.max(5, 105 - seconds), 100],
    ['rises and falls forever', (seconds) => 5 + (seconds % 7), 0],
    ['grows', (seconds) => 5 + seconds, 0],
    ['is miscounted and falls below 0', (seconds) => 20 - seconds, 20],
  ])('end a minute after the last progress if it %s', async ([, sagasAfter, progressSeconds]) => {
    const { verdict, summary, tookMs } = await drain((seconds) => ({ sagas: sagasAfter(seconds) }))
    expect(verdict).toBe('unknown')
    expect(summary).toContain(`${UNANSWERED} The last count showed unfinished sagas: `)
    expect(Math.floor(tookMs / 1_000)).toBe(10 + progressSeconds + 60)
  })
})
