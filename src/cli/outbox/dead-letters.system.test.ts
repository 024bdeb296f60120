import { expect, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { recordingLogger } from '../../blocks/core/testing/recording-logger.ts'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const deadLetter = (...args: readonly string[]) =>
  runInProcess(['--connect', '127.0.0.1:7001', 'dead-letter', ...args], {
    store: () => new ReferenceStore(model),
  })
const patiently = { timeout: 20_000 }

test('the dead letters of the outbox are listed, discarded and replayed', { timeout: 60_000 }, async () => {
  const events = Object.assign(new ReferenceEventLog(), { async [Symbol.asyncDispose]() {} })
  const refusal = vi.spyOn(events, 'append').mockRejectedValue(new DureError('invalid', 'too large'))
  await using dure = new Dure(new ReferenceStore(model), nodeTime, { events, logger: recordingLogger() })
  const orders = dure.topic<string>('shop.Orders', { key: String })
  await dure.transact((tx) => {
    for (const id of ['o-1', 'o-2']) tx.publish(orders, id)
  })
  await expect
    .poll(async () => (await deadLetter('list', '+outbox')).stdout, patiently)
    .toMatch(/o-1.+too large.+o-2/s)
  refusal.mockRestore()
  expect((await deadLetter('discard', '+outbox', 'o-1')).stderr).toContain('1 removed')
  expect((await deadLetter('replay', '+outbox')).stderr).toContain('1 replayed')
  await expect.poll(async () => (await events.extent('shop.Orders')).end, patiently).toEqual([1])
  expect((await deadLetter('list', '+outbox')).stderr).toContain('has no dead letters')
})
