import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { open } from '../../../entries/index.ts'

test('a long count in a directory lets the event loop run between its pages', async () => {
  const directory = temporaryDirectory('count')
  await using dure = await open({ directory })
  await dure.queue('photos').addMany(Array(17_000).fill(0), { timeoutMs: 60_000 })
  const from = new TextEncoder().encode('+queue')
  let iterations = 0
  let immediate = setImmediate(function next() {
    iterations++
    immediate = setImmediate(next)
  })
  const counted = await dure.store.count!([{ from, to: Uint8Array.of(0x2c), filters: [{}] }], {
    consistency: 'eventual',
  })
  clearImmediate(immediate)
  expect(counted[0]![0]!.count).toBeGreaterThanOrEqual(17_000)
  expect(iterations).toBeGreaterThanOrEqual(4)
})
