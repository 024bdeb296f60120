import { expect, test } from 'vitest'
import { compareBytes, concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Row } from '../../storage/table/table.ts'
import { rowContent, space, systemRowKey, userRowKey, userRowValue } from '../state-machine/row.ts'
import { Isolation } from './isolation.ts'

const user = (key: string, value = 'null', version = 7): Row => ({
  key: userRowKey(utf8(key)),
  value: userRowValue(versionFromNumber(version), utf8(value), undefined),
})
const outboxSequence = {
  key: concatBytes([Uint8Array.of(space.sequence), utf8('+topic\0+orders\0')]),
  value: utf8('1'),
}
const sorted = (rows: readonly Row[]) => rows.toSorted((a, b) => compareBytes(a.key, b.key))

async function restore(backup: readonly Row[]) {
  const isolation = new Isolation(1_000)
  const rows: Row[] = []
  for await (const chunk of isolation.isolate([sorted(backup)])) rows.push(...chunk)
  expect(rows).toEqual(sorted(rows))
  const own = rows.filter(({ key }) => key[0] === space.user)
  const values = new Map(own.map(({ key, value }) => [text(key.subarray(1)), text(rowContent(value))]))
  expect(values.size).toBe(own.length)
  return { rows, values, paused: isolation.paused }
}

test('a backup with nothing that reaches outside is restored as it is', async () => {
  const backup = [user('+queue\0mails'), user('cities\0seoul')]
  expect(await restore(backup)).toMatchObject({
    rows: backup,
    paused: { links: [], outbox: false, twoPhase: false },
  })
})

test('a link is paused, and has no address that an earlier release could use', async () => {
  const link = { keyspace: 'cat', own: 'eu', other: 'us', addresses: ['us:7001'] }
  const once = await restore([user('+link\0cat\0us', JSON.stringify(link)), user('+link\0bad\0us', '{')])
  for (const { values, paused } of [once, await restore(once.rows)]) {
    expect(paused.links).toEqual([link])
    expect(JSON.parse(values.get('+link\0cat\0us')!)).toMatchObject({
      addresses: [],
      paused: { by: 'restore' },
      restoredVersion: 1_000,
    })
  }
})

test.each([[[]], [[user('+lock\0a'), user('+outbox\0orders'), user('z\0z')]]])(
  'an outbox is paused, also in the copy of a copy',
  async (others) => {
    const once = await restore([outboxSequence, ...others])
    for (const { values, paused } of [once, await restore(once.rows)])
      expect([values.has('+outbox\0'), paused.outbox]).toEqual([true, true])
  },
)

test('the copy inherits the two-phase names of its ancestors, and has none of its own', async () => {
  const once = await restore([user('+two-phase\0store', 'dure-a')])
  const { values, paused } = await restore([...once.rows, user('+two-phase\0store', 'dure-b', 2_000)])
  expect([...values.values()]).toEqual(['dure-b', 'dure-a'])
  expect([values.has('+two-phase\0store'), paused.twoPhase]).toEqual([false, true])
})

test('service registrations are left behind, with the rows that tie them to their leases', async () => {
  const key = '+service\0billing\0a1'
  const index = { key: systemRowKey(space.leaseKey, 5, utf8(key)), value: new Uint8Array() }
  expect((await restore([index, user('+instance\0billing\0a1'), user(key)])).rows).toEqual([])
})
