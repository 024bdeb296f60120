import { expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from './block-context.ts'
import { FailurePolicy } from './failure-policy.ts'

const NOW_MS = 10_000
const context = { runtime: { clock: { wallMs: () => NOW_MS }, random: { next: () => 0 } } } as BlockContext

test.for([
  ['job', 'dead-letter', 'fail'],
  ['job', 'skip', 'skip'],
  ['job', 'fail', 'retry'],
  ['event', 'dead-letter', 'fail'],
  ['event', undefined, 'retry'],
  ['step', 'fail', 'fail'],
  ['step', 'skip', 'retry'],
] as const)('for a %s, onError returning %s means %s', async ([kind, verdict, action]) => {
  const policy = new FailurePolicy(context, { kind, where: 'here' }, { onError: () => verdict })
  expect(await policy.requestedAction(new Error('no'), {})).toBe(action)
})

test('a job whose data cannot be read is retried, because a newer worker may read it', async () => {
  const policy = new FailurePolicy(context, { kind: 'job', where: 'here' }, {})
  expect(await policy.requestedAction(new DureError('corrupt', 'no'), {})).toBe('retry')
})

test('retries back off until the attempts are used up', () => {
  const policy = new FailurePolicy(context, { kind: 'job', where: 'here' }, { attempts: 3 })
  expect(
    [1, 2, 3].map((counted) => policy.decide('retry', { counted }, { startedAtMs: NOW_MS })),
  ).toMatchObject([
    { action: 'retry', delayMs: 500 },
    { action: 'retry', delayMs: 1_000 },
    { action: 'fail' },
  ])
})

const HOUR = 3_600_000
const policyOf = (options = {}) => new FailurePolicy(context, { kind: 'job', where: 'here' }, options)

test.for([
  [HOUR / 2, 150_000],
  [10 * HOUR, HOUR / 2],
  [23 * HOUR - 7, 7],
])('after failing for %d ms, the shortest backoff is %d ms', ([failingMs, delayMs]) => {
  const counts = { counted: 50, failedAt: NOW_MS - failingMs! }
  expect(policyOf().decide('retry', counts, { startedAtMs: NOW_MS })).toMatchObject({ delayMs })
})

test('attempts replace the limit of time, unless retryForMs is set too', () => {
  const counts = { counted: 2, failedAt: NOW_MS - 30 * HOUR }
  const options = [{}, { attempts: 3 }, { attempts: 3, retryForMs: HOUR }]
  expect(options.map((each) => policyOf(each).isLast(counts, NOW_MS))).toEqual([true, false, true])
})

test('a wait for a worker uses at most five minutes of the time of the retries', () => {
  const afterWait = (waitedMs: number) => policyOf().afterWait({ failedAt: 0 }, 1_000, 1_000 + waitedMs)
  expect([afterWait(60_000), afterWait(HOUR)]).toEqual([{ failedAt: 0 }, { failedAt: HOUR - 300_000 }])
})
