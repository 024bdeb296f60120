import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { ReferenceModel } from '../../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../ports/key-value/reference/reference-store.ts'
import { countReads } from '../../../core/testing/store-traffic.ts'
import { GroupRows } from './group-rows.ts'
import { InheritedDone } from './inherited-done.ts'

const SLOT = 3
const rows = new GroupRows('orders', 'payment')

test('one read answers for the later events of a partition, and for no other partition', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const partitions = [1, 9, 10, 11]
  for (const partition of partitions)
    await store.put(rows.done(SLOT, { partition, offset: partition }), utf8(''))
  const reads = countReads(store)
  const done = new InheritedDone()
  for (const partition of partitions)
    for (let offset = 0; offset < 20; offset++)
      expect(await done.has(store, rows, SLOT, { partition, offset })).toBe(offset === partition)
  expect(reads.calls).toBe(partitions.length)
})

test('an event before or beyond the rows that were read is looked up by itself', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  for (let offset = 0; offset < 10_100; offset++)
    await store.put(rows.done(SLOT, { partition: 0, offset }), utf8(''))
  const done = new InheritedDone()
  for (const offset of [5, 4, 10_004, 10_005, 10_099, 10_100])
    expect(await done.has(store, rows, SLOT, { partition: 0, offset })).toBe(offset < 10_100)
})
