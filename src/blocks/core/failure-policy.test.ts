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
  expect([1, 2, 3].map((counted) => policy.decide('retry', { counted }))).toMatchObject([
    { action: 'retry', delayMs: 500 },
    { action: 'retry', delayMs: 1_000 },
    { action: 'fail' },
  ])
})

test('failures during an outage count as attempts only after outageMs, and the job keeps its last attempt', () => {
  const policy = new FailurePolicy(context, { kind: 'job', where: 'here' }, { attempts: 3, outageMs: 1_000 })
  const decide = (failedAt: number) => policy.decide('retry', { counted: 1, spared: 4, failedAt }, () => true)
  expect(decide(NOW_MS - 999)).toMatchObject({ action: 'retry', counts: { counted: 0, spared: 5 } })
  expect(decide(NOW_MS - 1_000)).toMatchObject({ action: 'retry', counts: { counted: 2, spared: 0 } })
  expect(policy.decide('retry', { counted: 3, failedAt: NOW_MS }, () => true).action).toBe('fail')
})
