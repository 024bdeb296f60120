import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { open } from '../../../../entries/index.ts'
import { readLayout } from '../../../client/partitions/layout.ts'
import { splitKeyspace } from '../../../client/partitions/split-keyspace.ts'

test('puts and deletes during the copy phase of a split reach the successor partitions, on a real disk', async () => {
  const directory = temporaryDirectory('split')
  const expected = new Map(Array.from({ length: 200 }, (_, i) => [`key-${i}`, 20_000]))
  {
    await using dure = await open({ directory })
    await dure.createKeyspace('rows', { split: 'ring', partitions: 1 })
    const rows = dure.keyspace<string>('rows')
    await Promise.all([...expected].map(([key, length]) => rows.put(key, 'x'.repeat(length))))
    await splitKeyspace(dure.store, 'rows', { partition: 1 })
    const isPlanned = async () => (await readLayout(dure.store)).stored.get('rows')!.planned !== undefined
    for (let i = 0; await isPlanned(); i++) {
      await Promise.all([rows.delete(`key-${2 * i}`), rows.put(`key-${2 * i + 1}`, 'x')])
      expected.set(`key-${2 * i + 1}`, 1).delete(`key-${2 * i}`)
    }
    await dure.keyspace('rows').query({ limit: 1 })
  }
  await using dure = await open({ directory })
  const { entries } = await dure.keyspace<string>('rows').query({ limit: 10_000 })
  expect(new Map(entries.map(({ key, value }) => [key, value.length]))).toEqual(expected)
})
