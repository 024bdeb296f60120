import { expect, test } from 'vitest'
import { logCases } from '../../../ports/event-log/testing/conformance-cases.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { countReads } from '../../core/testing/store-traffic.ts'
import { StoredEventLog } from './stored-event-log.ts'

test.each(logCases.map((each) => [each.name, each] as const))('%s', (_, { run }) =>
  run(new StoredEventLog(new ReferenceStore(new ReferenceModel())), 'orders'),
)

test.each([1, 7, 100])('lostAmong finds the lost events in batches of %i, with few reads', async (size) => {
  const store = new ReferenceStore(new ReferenceModel())
  const log = new StoredEventLog(store)
  for (let first = 0; first < 700; first += size) {
    const ids = Array.from({ length: size }, (_, i) => `e${first + i}`)
    await log.append(
      'orders',
      ids.map((id) => ({ id, key: '', timeMs: 0, data: new Uint8Array() })),
    )
  }
  await log.trim('orders', [100])
  const eventAt = (offset: number, id = `e${offset}`) => ({ offset, id })
  const trimmed = eventAt(3, 'other')
  const intact = [699, 500, ...Array.from({ length: 100 }, (_, i) => 100 + 2 * i)].map((at) => eventAt(at))
  const lost = [eventAt(102, 'other'), eventAt(501, 'other'), eventAt(700), eventAt(5_000)]
  const reads = countReads(store)
  expect([...(await log.lostAmong('orders', [...lost, ...intact, trimmed]))]).toEqual(lost)
  expect(reads.calls).toBeLessThan(10)
})
