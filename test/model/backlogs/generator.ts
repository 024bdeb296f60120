import * as fc from 'fast-check'
import type { JobOptions } from '../../../src/blocks/queue/job-options.ts'
import { DAY_MS, type Drawn, options, record, variant } from '../harness/draw.ts'

/** A burst has this many jobs for each worker before its incident, so that they all claim ahead. */
export const LEAD_JOBS = 100

export const setup = record({
  work: fc
    .tuple(
      options<{ concurrency: number; ifDisconnected: 'continue' }>({
        concurrency: [3, 10],
        ifDisconnected: ['continue'],
      }),
      options<{ attempts: number }>({ attempts: [2, 3, 1] }, 3),
    )
    .map(([some, limit]) => ({ ...some, ...limit })),
})

/** The jobs with these options must not start from a claim that was made ahead. */
export const SPECIAL = {
  'one attempt': () => ({ attempts: 1 }),
  expiry: () => ({ expiresInMs: 30 * DAY_MS }),
  'unique key': (key) => ({ uniqueKey: key }),
  debounce: (key) => ({ debounce: { key, delayMs: 0 } }),
} satisfies Record<string, (key: string) => JobOptions>

/** What happens when the middle job of a burst starts. The last three concern the jobs right behind it. */
const incident = fc.oneof(
  variant(1, 'count', {}),
  variant(2, 'pause', {}),
  variant(2, 'cancel', {}),
  variant(2, 'urgent job', { hasOneAttempt: fc.boolean() }),
  variant(1, 'set concurrency', { concurrency: fc.constantFrom<number>(1, 6) }),
  variant(1, 'restart worker', {}),
  variant(2, 'crash', {}),
  variant(1, 'job kills its workers', {}),
  variant(3, 'special job', {
    special: fc.constantFrom(...(Object.keys(SPECIAL) as (keyof typeof SPECIAL)[])),
    /** Whether the worker dies when that job starts, or just before. */
    crashes: fc.constantFrom('never', 'before', 'during'),
  }),
  variant(1, 'large jobs', {}),
)

/** A burst of short jobs. */
export const operation = record({
  durationMs: fc.constantFrom<number>(0, 1, 2),
  incident,
  /** From the incident on, no handler returns for this long. */
  stallMs: fc.constantFrom<number>(0, 40, 400),
  /** After a short wait, the next operation meets the backlog. */
  waitMs: fc.constantFrom<number>(100, 2_000, 2_000),
})

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
