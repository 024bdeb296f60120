import { expect, test, vi } from 'vitest'
import { STILL_CATCHING_UP, STILL_HANDING_OVER } from '../cluster/wire/peer-errors.ts'
import { DureError } from '../foundation/errors.ts'
import { OPERATOR_NEEDED_MS } from '../ports/cluster/node-removal.ts'
import type { CommandContext } from './command-context.ts'
import { whileCopying } from './removal.ts'

const context = { shell: { interrupted: new AbortController().signal } } as CommandContext
const removal = { lost: [], weakened: [] }
const later = (message: string, retryAfterMs = 100) =>
  new DureError('unavailable', message, { retryable: true, retryAfterMs })
const moving = later(`node 3 ${STILL_HANDING_OVER} users`)
const transfer = later('node 3 is the leader, and transfers leadership')
const timeout = new DureError('timeout', 'no node responded')

function removeAfter(...errors: DureError[]) {
  const attempt = vi.fn(async () => removal)
  for (const error of errors) attempt.mockRejectedValueOnce(error)
  return whileCopying(context, 3, 'handover', attempt)
}

test('a removal continues when an attempt happens to end with a transient error', async () => {
  expect(await removeAfter(transfer)).toBe(removal)
  expect(await removeAfter(later('the cluster is electing a leader, or has lost its majority'))).toBe(removal)
  expect(await removeAfter(moving, timeout, moving, moving, moving, timeout, transfer)).toBe(removal)
})

test('a removal fails when it stalls, and at once when it is refused', async () => {
  await expect(removeAfter(moving, transfer, transfer, timeout)).rejects.toBe(timeout)
  for (const refusal of [
    later('could lose users', OPERATOR_NEEDED_MS),
    new DureError('invalid', 'not a member'),
  ])
    await expect(removeAfter(moving, refusal)).rejects.toBe(refusal)
})

test('a removal waits out a lost majority only once its handover has started', async () => {
  const outage = later('the cluster has lost its majority; no leader')
  await expect(removeAfter(outage)).rejects.toBe(outage)
  expect(await removeAfter(moving, outage)).toBe(removal)
})

test('a replacement waits for as long as its learner catches up', async () => {
  const promote = vi.fn(async () => 'voter')
  for (let lag = 9; lag > 0; lag--) promote.mockRejectedValueOnce(later(`${lag} ${STILL_CATCHING_UP}`))
  expect(await whileCopying(context, 6, 'catch-up', promote)).toBe('voter')
})
