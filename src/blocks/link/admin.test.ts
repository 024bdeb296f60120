import { expect, test, vi } from 'vitest'
import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { tagPrefix } from '../../ports/key-value/link-tags.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { forgetDeletions } from './admin.ts'

test('the tags of deleted keys are removed, with one read for a thousand tags', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const prefix = tagPrefix('rows')
  const keys = Array.from({ length: 2_050 }, (_, i) => `k${10_000 + i}`)
  const existing = keys.filter((_, i) => i % 3 === 0)
  for (const key of keys) await store.put(concatBytes([prefix, utf8(key)]), utf8('{}'))
  for (const key of existing) await store.put(utf8(`rows\0${key}`), utf8('1'))
  const range = vi.spyOn(store, 'range')

  await forgetDeletions(store, 'rows', {})
  expect(range).toHaveBeenCalledTimes(3)
  const left = await Array.fromAsync(store.range(prefixRange(prefix)))
  expect(left.map(({ key }) => text(key.subarray(prefix.length)))).toEqual(existing)
})
