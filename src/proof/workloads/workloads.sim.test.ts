import { describe, expect, test } from 'vitest'
import { testSeeds } from '../simulation/scenarios/testing/test-seeds.ts'
import { workloads } from './catalogue.ts'
import { type Defect, defects } from './testing/defective-store.ts'
import { stagedRun } from './testing/staged-run.ts'

/**
 * The runs that are tried in order until one detects the injected defect. Durations are in virtual time, at 250 calls
 * per second. The first run is short to save work, because it is enough for most defects.
 */
const CONVICTED_BY = [
  { seed: 1, withinMs: 2_000 },
  { seed: 1, withinMs: 8_000 },
  { seed: 2, withinMs: 8_000 },
  { seed: 3, withinMs: 8_000 },
  { seed: 4, withinMs: 8_000 },
  { seed: 5, withinMs: 15_000 },
  { seed: 6, withinMs: 15_000 },
]
/**
 * The run-length multiplier for workloads that expose defects slowly. In those workloads, one lost response can block
 * all waiters of a lock, or a defect shows only while a process is paused.
 */
const PATIENCE = 10

const seeds = testSeeds(process.env.DURE_SEED, [1])

/** The defects that each workload must detect. */
const mistakes: Readonly<Record<string, readonly Defect[]>> = {
  register: ['lost-write', 'stale-read', 'repeated-write', 'false-refusal', 'forgotten-row'],
  'cas-register': ['lost-write', 'stale-read', 'lost-update', 'repeated-write', 'forgotten-row'],
  set: ['lost-write', 'stale-read', 'false-refusal'],
  counter: ['lost-write', 'stale-read', 'lost-update', 'repeated-write'],
  bank: ['lost-update', 'torn-commit', 'torn-range'],
  'list-append': [
    'lost-write',
    'lost-update',
    'torn-commit',
    'repeated-write',
    'false-refusal',
    'forgotten-row',
  ],
  'rw-register': ['lost-update', 'torn-commit', 'forgotten-row'],
  'long-fork': ['torn-range'],
  session: ['stale-read'],
  lock: ['lost-write', 'lost-update', 'repeated-version'],
  lease: ['repeated-token'],
  queue: ['lost-write', 'lost-update', 'false-refusal'],
  'unique-ids': ['repeated-version'],
  log: ['late-row', 'stale-read'],
  watch: ['false-refusal', 'skipped-change', 'repeated-change'],
  mixed: ['lost-write', 'lost-update', 'torn-commit', 'repeated-change'],
  transfers: ['lost-update', 'torn-commit'],
  contention: ['lost-update'],
  locks: ['lost-update'],
  elections: ['lost-update'],
  permits: ['lost-update'],
  topics: ['stale-read', 'lost-update'],
  outbox: ['torn-commit'],
  jobs: ['lost-update'],
  schedules: ['torn-commit', 'lost-update'],
  limiter: ['lost-update'],
  cache: ['lost-update'],
  blobs: ['stale-read'],
  'job-control': ['lost-update'],
  'remote-jobs': ['lost-update'],
  'event-store': ['lost-update', 'stale-read', 'torn-commit'],
  projections: ['stale-read'],
  indexes: ['lost-update', 'stale-read'],
  overlap: ['stale-read'],
  convergence: ['stale-read'],
  additions: ['lost-update'],
  carts: ['lost-update'],
  'own-writes': ['stale-read'],
  partitions: ['lost-write', 'stale-read', 'repeated-write'],
  primary: ['lost-update'],
  'in-step': ['stale-read'],
  links: ['lost-write', 'torn-commit'],
  spanning: ['lost-update', 'torn-commit'],
  'split-watch': ['skipped-change', 'repeated-change'],
  databases: ['lost-update'],
  flows: ['torn-commit'],
  sagas: ['stale-read', 'repeated-write'],
  conversations: ['torn-commit'],
  reservations: ['torn-commit'],
}

/**
 * A longer interval between calls, in milliseconds, for workloads whose background work would otherwise fall behind.
 */
const unhurried: Readonly<Record<string, number>> = {
  topics: 20,
  'event-store': 10,
  projections: 20,
  indexes: 10,
}

/**
 * Longer run times, in milliseconds, for workloads that make few calls. They ensure that at least one call has an
 * unknown outcome.
 */
const fewCalls: Readonly<Record<string, number>> = {
  contention: 15_000,
  jobs: 15_000,
  schedules: 15_000,
  'job-control': 10_000,
  'remote-jobs': 10_000,
  flows: 15_000,
  sagas: 15_000,
  conversations: 30_000,
  reservations: 15_000,
}

const patient: ReadonlySet<string> = new Set(['locks', 'elections', 'permits', 'databases'])

test('every workload has a list of defects that it must detect', () => {
  expect(Object.keys(mistakes)).toEqual(workloads.map(({ name }) => name))
})

test('every defect is detected by some workload', () => {
  expect(new Set(Object.values(mistakes).flat())).toEqual(new Set(defects))
})

describe.for(workloads.map((workload) => ({ name: workload.name, workload })))(
  '$name',
  ({ name, workload }) => {
    const pace = name in unhurried ? { meanMs: unhurried[name]! } : {}

    test.for(seeds)('accepts a correct store (seed %i)', async (seed) => {
      const { result, acknowledged, history } = await stagedRun(workload, {
        seed,
        durationMs: patient.has(name) ? 60_000 : (fewCalls[name] ?? 5_000),
        ...pace,
      })
      expect(result.anomalies).toEqual([])
      expect(result.verdict).toBe('valid')
      const { atLeast } = workload.plan({ workers: 1, prefix: 'x/' })
      for (const [f, count] of Object.entries(atLeast))
        expect(acknowledged.get(f), f).toBeGreaterThanOrEqual(count)
      expect(history.events.some(({ type }) => type === 'info')).toBe(true)
    })

    test.for(mistakes[name]!)('detects a store with the defect %s', async (defect) => {
      const verdicts: string[] = []
      for (const { seed, withinMs } of CONVICTED_BY) {
        const durationMs = patient.has(name) ? PATIENCE * withinMs : withinMs
        // Ignore a run that throws, because a defective store can keep the workload from ever finishing.
        const run = await stagedRun(workload, { seed, durationMs, defect, ...pace }).catch(() => undefined)
        verdicts.push(run?.result.verdict ?? 'endless')
        if (verdicts.includes('invalid')) break
      }
      expect(verdicts).toContain('invalid')
    })
  },
)
