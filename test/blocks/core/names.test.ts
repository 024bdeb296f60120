import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { allows } from '../../../src/ports/access/permission.ts'
import { roleOf } from '../../../src/ports/access/role.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { callApi } from '../../../src/server/api/blocks/testing/call-api.ts'
import { replaceCalls } from '../../../src/server/testing/replace-calls.ts'

/** Names that are easily confused: with each other, as patterns, or with the internal queues of the saga `mail`. */
const NAMES = [
  'Mail',
  'a.b',
  'aXb',
  'a_b',
  'mail',
  'mail.x',
  'mail:',
  'mail:1',
  'mail:ended',
  'mail:stuck',
  'mail:x',
  'toString',
  'undo:mail',
]

/** Leaves a waiting job, a stored schedule, a declared schedule, and a finished and a suspended run under the name. */
async function use(dure: Dure & { advance(ms: number): Promise<unknown> }, name: string): Promise<void> {
  const queue = dure.queue(name)
  await queue.add(name, { idempotencyKey: 'once', key: 'k' })
  await queue.schedules.put('Daily:1', { cron: '0/15 3 * * *' }, name)
  const saga = dure.saga(name, (steps, waits: boolean) => (waits ? steps.receive('go') : name))
  await saga.start(true, { id: 'open' })
  const run = await saga.start(false, { id: 'ended' })
  await using _worker = await saga.work()
  await using _schedule = dure.schedule(name, { everyMs: 60_000 }, () => undefined)
  await dure.advance(1_000)
  expect(await run.result()).toBe(name)
}

async function keysOf(store: KeyValueStore): Promise<Uint8Array[]> {
  const keys: Uint8Array[] = []
  for (const space of ['+queue', '+saga', '+schedule'])
    for await (const { key } of store.range(prefixRange(Buffer.from(`${space}\0`)))) keys.push(key)
  return keys
}

test('the roles for a name cover all of its rows, and no row of another name', async () => {
  const rows = new Map<string, Uint8Array[]>()
  for (const name of NAMES) {
    await using dure = await testDure()
    await use(dure, name)
    rows.set(name, await keysOf(dure.store))
  }
  const covered = (name: string, owner: string): string[] => {
    const permissions = [`worker:${name}`, `writer:+saga/${name}`, `writer:+schedule/${name}`].flatMap(
      (role) => roleOf(role).permissions,
    )
    const keys = rows.get(owner)!.filter((key) => permissions.some((one) => allows(one, 'watch', key)))
    return keys.map((key) => text(key))
  }
  for (const owner of NAMES) {
    expect(covered(owner, owner)).toEqual(rows.get(owner)!.map((key) => text(key)))
    for (const name of [...NAMES, 'mail%3Ax']) if (name !== owner) expect(covered(name, owner)).toEqual([])
  }
  expect(covered('mail:*', 'mail:x')).toEqual(covered('mail:x', 'mail:x'))
  expect(covered('mail:*', 'mail')).toEqual([])
})

test('the key of a step differs from the key of a compensation in another saga', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const keys: string[] = []
  for (const name of ['mail', 'undo:mail']) {
    const saga = dure.saga(
      name,
      async (steps) => {
        await steps.step('send', ({ key }) => void keys.push(key), {
          undo: ({ undoKey }) => keys.push(undoKey),
        })
        throw new Error('declined')
      },
      undoAlways,
    )
    await using _worker = await saga.work()
    await expect((await saga.start(null, { id: '1' })).result()).rejects.toThrow('declined')
  }
  expect(keys).toEqual(['mail/1/send', 'undo:mail/1/send', 'undo%3Amail/1/send', 'undo:undo%3Amail/1/send'])
})

test('the HTTP API lists each name once, and finds it with and without percent-encoding', async () => {
  await using dure = await testDure()
  for (const name of NAMES) await use(dure, name)
  const call = callApi(dure)
  const listed = async (path: string): Promise<unknown[]> => {
    const items: unknown[] = []
    for (let cursor: string | null = ''; cursor !== null;) {
      const { body } = await call(`GET ${path}?limit=2${cursor && `&cursor=${encodeURIComponent(cursor)}`}`)
      items.push(...body.items)
      cursor = body.next
    }
    return items
  }
  expect(await listed('/v1/queues')).toMatchObject(NAMES.map((name) => ({ name, waiting: 1 })))
  expect(await listed('/v1/sagas')).toMatchObject(NAMES.map((name) => ({ name, waiting: 1, stuck: 0 })))
  expect(await listed('/v1/schedules')).toMatchObject(NAMES.map((queue) => ({ queue, cron: '0/15 3 * * *' })))
  for (const name of NAMES) {
    for (const segment of [name, encodeURIComponent(name)]) {
      expect((await call(`GET /v1/queues/${segment}`)).body).toMatchObject({ name, waiting: 1 })
      expect((await call(`GET /v1/sagas/${segment}/runs/ended`)).body).toMatchObject({ result: name })
    }
  }
  for (const segment of ['mail%253Ax', 'mail%2Fx', '%2Bmail:1', ':queue', '...'])
    expect([segment, (await call(`GET /v1/queues/${segment}`)).status]).toEqual([segment, 400])
})

test('commands accept the names, and clearing one leaves the others', async () => {
  await using dure = await testDure()
  for (const name of NAMES) await use(dure, name)
  // The dead letters of a name are also sought among the consumer groups of every topic.
  await dure.topic('orders').publish(1)
  const run = async (...args: string[]): Promise<string> => {
    const store = () =>
      replaceCalls(dure.store, { close: async () => {}, [Symbol.asyncDispose]: async () => {} })
    const { code, stdout, stderr } = await runInProcess(['--connect', '127.0.0.1:7001', ...args], { store })
    expect(code, stderr).toBe(0)
    return stdout + stderr
  }
  for (const kind of ['queue', 'saga', 'schedule'])
    expect((await run(kind, 'list')).split(/[\s/]+/)).toEqual(expect.arrayContaining(NAMES))
  expect(await run('dead-letter', 'list', 'mail:x')).toContain('mail:x has no dead letters')
  await dure.queue('mail').clear()
  for (const name of NAMES) expect((await dure.queue(name).count()).waiting).toBe(name === 'mail' ? 0 : 1)
})
