import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { numberOfKey } from '../../../ports/key-value/numbered-key.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { rowsOfCommit } from './rows-of-commit.ts'
import { StoredEventLog } from './stored-event-log.ts'

test('finds the rows of every commit, however many it has, and none that were trimmed', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const log = new StoredEventLog(store)
  const event = { id: 'e', key: '', timeMs: 0, data: new Uint8Array() }
  const commits: { readonly version: Version; readonly numbers: readonly number[] }[] = []
  for (let i = 0; i < 40; i++) {
    const append = log.operation('orders', Array(1 + (i % 5) * 9).fill(event))
    const result = await store.commit({ operations: Array([1, 2, 8, 20][i % 4]).fill(append) })
    if (result.committed) commits.push({ version: result.version, numbers: result.numbers! })
  }
  for (const start of [0, commits[10]!.numbers[3]!]) {
    await log.trim('orders', [start])
    for (const { version, numbers } of commits) {
      const rows = await rowsOfCommit(store, utf8('+topic\0orders\0'), version)
      expect(rows.map(({ key }) => numberOfKey(key))).toEqual(numbers.filter((end) => end > start).reverse())
    }
  }
})
