import { expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { guard } from '../../../app/guard.ts'
import { encodeInstance, instanceKey } from '../../../blocks/service/service-rows.ts'
import { compareBytes, utf8 } from '../../../foundation/bytes.ts'
import { AUDIT, encodeAuditRecords } from '../../../ports/access/audit.ts'
import { encodeUser, userKey } from '../../../ports/access/user.ts'
import { encodeSettings, settingsKey } from '../../../ports/cluster/keyspace-settings.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { recordVerdict } from '../../timeline/verdict-rows.ts'
import { contentsAccess } from './contents-route.ts'
import { type ContentsKind, lists } from './lists.ts'

test('each kind of item is reported, and the text of errors and names is unchanged', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  await using dure = new Dure(store)
  await dure.keyspace('accounts').put('alice', 1)
  await dure.keyspace('zoo').put('ape', 1)
  await store.put(
    settingsKey('likes'),
    encodeSettings({ copy: 'quorum', copies: 2, write: 1, read: 1, conflicts: 'newest' }),
  )
  await dure.topic('orders').publish({ id: 1 })
  const mails = dure.queue<string>('mails')
  await mails.add('late', { delayMs: 60_000 })
  const failed = await mails.add('<b>')
  const worker = await mails.work(
    () => {
      throw new Error('<i>no</i>')
    },
    { attempts: 1 },
  )
  await expect(failed.result()).rejects.toMatchObject({ code: 'job-failed' })
  await worker[Symbol.asyncDispose]()

  expect((await lists.keyspaces.readPage(store)).items).toEqual([
    { name: 'accounts' },
    { name: 'zoo' },
    { name: 'likes', hasSettings: true, settings: expect.objectContaining({ copy: 'quorum' }) },
  ])
  expect((await lists.queues.readPage(store)).items).toMatchObject([
    { name: 'mails', delayed: 1, failed: 1, isPart: false },
  ])
  expect((await lists.letters.readPage(store, { name: 'mails' })).items).toMatchObject([
    { data: '<b>', error: '<i>no</i>', attempts: 1 },
  ])
  expect((await lists.topics.readPage(store)).items).toEqual([{ name: 'orders', events: 1, groups: [] }])
  await dure.lock('bill/7', async () => {
    const { items } = await lists.locks.readPage(store)
    expect(items).toMatchObject([{ name: 'bill/7', holders: [{ since: expect.any(Number) }], waiting: [] }])
  })
})

test('users are reported without their credentials; so are keyspaces, services, verdicts and the audit log', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const user = { fingerprint: 'ab'.repeat(32), secret: 'cd'.repeat(32), roles: ['operator'], createdMs: 7 }
  await store.put(userKey('shop'), encodeUser(user))
  const note = { atMs: 7, node: 1, who: 'shop', what: '<b>', served: false, count: 1 }
  await store.put(utf8(`${AUDIT}1`), encodeAuditRecords([note, { ...note, atMs: 8, what: 'later' }]))
  const settings = { copy: 'quorum', copies: 3, write: 2, read: 2, conflicts: 'newest' } as const
  await store.put(settingsKey('likes'), encodeSettings(settings))
  await store.put(instanceKey('order', 'a'), encodeInstance({ id: 'a', url: 'http://a', by: 'p', since: 7 }))
  const verdict = { fromMs: 1, toMs: 2, what: 'order killed', verdict: 'good' } as const
  await recordVerdict(store, verdict)

  const items = async (kind: ContentsKind) => (await lists[kind].readPage(store)).items
  expect(await items('users')).toEqual([{ name: 'shop', roles: ['operator'], createdMs: 7 }])
  expect(await items('audit')).toMatchObject([{ what: 'later' }, { what: '<b>', served: false }])
  expect((await lists.audit.readPage(store, { to: 7 })).items).toMatchObject([{ what: '<b>' }])
  expect(await items('placements')).toEqual([{ name: 'likes', settings }])
  expect(await items('services')).toEqual([
    { name: 'order', processes: [{ url: 'http://a', by: 'p', since: 7 }], breakers: [] },
  ])
  expect(await items('verdicts')).toMatchObject([verdict])
})

test('only the keyspaces that Dure itself writes are internal', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  await dure.blobs('photos').put('a', utf8('x'))
  for (const name of ['dure-fans', 'dure-holds', 'dure-imports']) await dure.keyspace(name).put('a', 1)
  const { items } = await lists.keyspaces.readPage(dure.store)
  expect(items).toHaveLength(4)
  expect(items.filter(({ isInternal }) => !isInternal)).toEqual([{ name: 'dure-fans' }])
})

test('keyspaces are listed while one with its own replicas is unavailable', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  await using dure = new Dure(store)
  for (const name of ['like', 'likes-2']) await dure.keyspace(name).put('a', 1)
  await store.put(
    settingsKey('likes'),
    encodeSettings({ copy: 'quorum', copies: 2, write: 1, read: 1, conflicts: 'newest' }),
  )
  const unavailable = utf8('likes\0a')
  const range = store.range.bind(store)
  store.range = ({ from, to }, options) => {
    if (compareBytes(from, unavailable) <= 0 && (to === undefined || compareBytes(unavailable, to) < 0))
      throw new Error('likes is unavailable')
    return range({ from, to }, options)
  }
  const { items } = await lists.keyspaces.readPage(store)
  expect(items.map(({ name }) => name)).toEqual(['like', 'likes-2', 'likes'])
})

test('the entries of a cache are counted up to a limit', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const large = dure.cache('large', { ttlMs: 600_000 })
  for (let key = 0; key <= 1_000; key++) await large.set(String(key), 1)
  await dure.cache('small', { ttlMs: 600_000 }).set('key', 42)
  expect((await lists.caches.readPage(dure.store)).items).toMatchObject([
    { name: 'large', entries: 1_000, isLowerBound: true },
    { name: 'small', entries: 1, sizeBytes: 5, isLowerBound: false },
  ])
})

test('a list is returned in pages of 100 items', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  await using dure = new Dure(store)
  const names = Array.from({ length: 130 }, (_, i) => `k${String(i).padStart(3, '0')}`)
  for (const name of names) await dure.keyspace(name).put('x', 1)
  const first = await lists.keyspaces.readPage(store)
  const rest = await lists.keyspaces.readPage(store, { after: first.items.at(-1)!.name })
  expect([first.items.length, first.hasMore, rest.items.length, rest.hasMore]).toEqual([100, true, 30, false])
  expect([...first.items, ...rest.items].map(({ name }) => name)).toEqual(names)
})

test('topics and schedules continue after a name that has been deleted, as their routes do', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  for (const name of ['a', 'c']) {
    await dure.topic(name).publish(1)
    await dure.schedule(name, { cron: '0 9 1 1 *' }, () => {})
  }
  for (const list of [lists.topics, lists.schedules])
    await expect
      .poll(() => list.readPage(dure.store, { after: 'b' }))
      .toMatchObject({ items: [{ name: 'c' }] })
})

test('the open circuit breaker of a guard is listed among the services until it closes', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const options = { name: 'bank', reportTo: dure, callsMin: 1, restMs: 1, fallback: () => 0 }
  const ask = guard((isUp: boolean) => (isUp ? 1 : Promise.reject(new Error('down'))), options)
  const services = async () => (await lists.services.readPage(dure.store)).items
  await ask(false)
  await expect.poll(services).toMatchObject([{ name: 'bank', processes: [], breakers: [{ state: 'open' }] }])
  await expect.poll(() => ask(true).then(services)).toEqual([])
})

test('items have the fields that the nodes of earlier releases exchange in their timelines', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  await dure.queue('mails').add('first')
  await using _schedule = await dure.schedule('report', { cron: '0 9 1 1 *' }, () => {})
  const trip = dure.saga('trip', (steps) => steps.step('room', () => 1))
  await using _worker = await trip.work()
  await (await trip.start(undefined, { id: 't-1' })).result()

  const fieldsOf = async (kind: ContentsKind) => {
    const { items } = await lists[kind].readPage(dure.store, { name: 'trip/t-1' })
    return Object.keys(JSON.parse(JSON.stringify(items[0] ?? {}))).join(' ')
  }
  expect(await fieldsOf('queues')).toBe('name waiting delayed running failed isPaused isPart oldestAtMs')
  await expect.poll(() => fieldsOf('schedules')).toBe('name when dueAt')
  expect(await fieldsOf('sagas')).toBe('name state startedAtMs endedAtMs waitsFor')
  expect(await fieldsOf('steps')).toBe('name state beganAtMs endedAtMs failures')
})

test('the lists with application data need read access', () => {
  const kinds = Object.keys(lists) as ContentsKind[]
  expect(kinds.filter((kind) => contentsAccess(kind) === 'read')).toEqual([
    'schedules',
    'sagas',
    'steps',
    'letters',
    'users',
    'audit',
  ])
})
