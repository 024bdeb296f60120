import { expect, test } from 'vitest'
import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { tagPrefix } from '../../ports/key-value/link-tags.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { collect } from '../../proof/workloads/testing/collect.ts'
import { Monitor } from '../core/monitor.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import { replicateChanges, sendChanges, tagUnstampedRows } from './replicate-changes.ts'
import { TaggedRows } from './tagged-row.ts'

test('keys that cannot be replicated are reported, block no others, and are replicated once repaired', () =>
  inVirtualTime(async ({ start, runtime, eventually, sleep }) => {
    const { store } = start().dure
    const remote = new ReferenceStore(
      new ReferenceModel({ nowMs: () => runtime.clock.monotonicMs(), timer: runtime.timer }),
    )
    const [here, there] = [new Keyspace(store, 'items'), new Keyspace(remote, 'items')]
    const tagKey = (key: string) => concatBytes([tagPrefix('items'), utf8(key)])
    const bad = Array.from({ length: 70 }, (_, i) => `bad-${i}`)
    for (const key of bad) {
      await here.put(key, 1)
      await remote.put(tagKey(key), utf8('{'))
    }
    await store.put(utf8('+linked\0items\0tagged'), utf8('not a cursor'))
    const logger = recordingLogger()
    const monitor = new Monitor(logger)
    const ending = new AbortController()
    const side = { keyspace: 'items', isPreferred: false }
    const from = { ...side, name: 'eu', store }
    const to = { ...side, name: 'us', store: remote }
    const copying = replicateChanges({ runtime, monitor, from, to, signal: ending.signal })
    const copied = async () => (await collect(there.list())).length
    for (let i = 0; i < 300; i++) await here.put(`good-${i}`, i)
    await eventually(copied, 300)
    expect(logger.events().toSorted()).toEqual(['failed', ...bad.map(() => 'link-key-failed'), 'recovered'])
    for (const key of bad.slice(0, 10)) await remote.delete(tagKey(key))
    await eventually(copied, 310)
    await sleep(1_000)
    ending.abort()
    await copying
    expect(monitor.workers.size).toBe(0)

    // Repair the bad keys and restart replication. They must be copied now, because the checkpoint never advanced past
    // them.
    for (const key of bad) await remote.delete(tagKey(key))
    void replicateChanges({ runtime, from, to, signal: new AbortController().signal })
    await eventually(copied, 370)
  }))

test('a deletion is tagged although the change feed no longer has it', () =>
  inVirtualTime(async ({ start, runtime, eventually }) => {
    const { store } = start().dure
    const from = { keyspace: 'items', isPreferred: false, name: 'eu', store }
    const items = new Keyspace(store, 'items')
    await items.put('lamp', 1)
    await new TaggedRows(from, () => 1).read(utf8('lamp'))
    await items.delete('lamp')
    void tagUnstampedRows({ runtime, from, to: { name: 'us' }, signal: new AbortController().signal })
    const tagKey = concatBytes([tagPrefix('items'), utf8('lamp')])
    await eventually(async () => text((await store.get(tagKey)).value!).includes('isDeleted'), true)
  }))

test.for([false, true])(
  'in an outage, values expire in both clusters, and renewals survive (preferred: %s)',
  (isPreferred) =>
    inVirtualTime(async ({ start, runtime, eventually, sleep }) => {
      const { store } = start().dure
      const sides = ['eu', 'us'].map((name, at) => ({
        name,
        keyspace: name,
        store,
        isPreferred: isPreferred && at === 0,
      }))
      const run = (half: typeof sendChanges): AbortController => {
        const ending = new AbortController()
        for (const [at, from] of sides.entries())
          void half({ runtime, from, to: sides[1 - at]!, signal: ending.signal })
        return ending
      }
      const [eu, us] = [new Keyspace(store, 'eu'), new Keyspace(store, 'us')]
      const keysOf = async (side: typeof eu) => (await collect(side.list())).map(({ key }) => key).join()
      run(tagUnstampedRows)
      const connection = run(sendChanges)
      for (const key of ['deleted', 'expired', 'renewed']) await eu.put(key, 1, { ttlMs: 10_000 })
      await eventually(() => keysOf(us), 'deleted,expired,renewed')
      connection.abort()
      await sleep(1_000)
      for (const key of ['deleted', 'renewed']) await us.put(key, 2, { ttlMs: 60_000 })
      await sleep(1_000)
      await eu.delete('deleted')
      await sleep(10_000)
      expect(await keysOf(us)).toBe('deleted,renewed')
      run(sendChanges)
      await sleep(2_000)
      expect([await keysOf(eu), await keysOf(us)]).toEqual(['renewed', 'renewed'])
    }),
)
