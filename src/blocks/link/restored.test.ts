import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { isNewer } from '../../ports/key-value/link-tags.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import { TaggedRows } from './tagged-row.ts'

const key = utf8('lamp')

function cluster(isPreferred: boolean) {
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => 0, timer: nodeTime.timer }))
  const items = new Keyspace<number>(store, 'items')
  const tagAt = async (nowMs: number, restoredVersion?: number) => {
    const side = { name: 'eu', store, keyspace: 'items', isPreferred, restoredVersion }
    return (await new TaggedRows(side, () => nowMs).read(key)).tag!
  }
  return { items, tagAt }
}

test.each([
  ['put', false],
  ['put', true],
  ['delete', false],
  ['delete', true],
] as const)(
  'a %s that was backed up before it was tagged overwrites no later write (preferred: %s)',
  async (how, isPreferred) => {
    const { items, tagAt } = cluster(isPreferred)
    await items.put('lamp', 1)
    const first = await tagAt(100)
    await (how === 'put' ? items.put('lamp', 2) : items.delete('lamp'))
    const restored = await tagAt(9_000, 1_000)
    expect(isNewer(restored, first)).toBe(true)
    expect(isNewer(restored, { ...(isPreferred && { rank: 2 }), stampMs: 300, from: 'us' })).toBe(false)
  },
)
