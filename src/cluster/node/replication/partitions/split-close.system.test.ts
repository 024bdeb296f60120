import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { open } from '../../../../entries/index.ts'

test('a program may exit right after a split, which completes when the directory is reopened', async () => {
  const directory = temporaryDirectory('split')
  const first = await open({ directory })
  await first.createKeyspace('orders', { split: 'range', at: ['m'] })
  const keys = Array.from({ length: 40 }, (_, i) => `a${i + 10}`)
  // Write enough data that the split needs several steps to copy the rows.
  await Promise.all(keys.map((key) => first.keyspace('orders').put(key, 'x'.repeat(100_000))))
  await first.splitKeyspace('orders', { at: 'a30' })
  await first.close()
  const next = await open({ directory })
  const found: string[] = []
  for await (const { key } of next.keyspace('orders').list()) found.push(key)
  expect(found).toEqual(keys)
  await next.close()
})
