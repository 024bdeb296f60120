import { Hono } from 'hono'
import { expect } from 'vitest'
import * as z from 'zod'
import { adminApp } from '../../src/entries/hono.ts'
import { bytesCodec, type Dure, jsonCodec, type Trouble } from '../../src/entries/index.ts'
import { until } from '../support/waiting.ts'
import { CANARY, serve, type Transcript } from './transcript.ts'

// Each function takes a block through success and its usual failures, with the canary in every payload.

interface Drive {
  readonly dure: Dure
  readonly output: Transcript
  readonly onTrouble: (trouble: Trouble) => void
}

const Card = z.object({ number: z.string() })
const card = { number: CANARY }
const misfit = { owner: CANARY } as never
const tooLarge = { number: CANARY.repeat(300_000) }
const lossy = { number: CANARY, limit: Number.NaN }
const notJson = new TextEncoder().encode(`${CANARY} is no JSON`)
const waitMs = 60_000

function decline(): never {
  throw new Error('declined')
}

/** Passes each kind of bad value to a write. */
async function refusesBadValues(output: Transcript, source: string, write: (value: never) => unknown) {
  for (const value of [misfit, tooLarge]) await output.fails(source, () => write(value as never))
}

async function keyspaces({ dure, output }: Drive): Promise<void> {
  const cards = dure.keyspace('cards', {
    schema: Card,
    indexes: { number: { by: (c) => c.number, unique: true } },
  })
  await cards.put('ada', card)
  await refusesBadValues(output, 'put', (value) => cards.put('bob', value))
  await output.fails('a unique index', () => cards.put('bob', card))
  await output.fails('a transaction', () => dure.transact((tx) => tx.put(cards, 'bob', card)))
  const plain = dure.keyspace('plain')
  await output.fails('a lossy value', () => plain.put('ada', lossy))
  await plain.put('misfit', misfit, { idempotencyKey: 'once' })
  await output.fails('a reused idempotency key', () => plain.put('misfit', card, { idempotencyKey: 'once' }))
  await dure.keyspace('plain', { codec: bytesCodec }).put('bytes', notJson)
  const checked = dure.keyspace('plain', { schema: Card })
  for (const key of ['misfit', 'bytes']) {
    await output.fails('get', () => checked.get(key))
    await output.fails('get in a transaction', () => dure.transact((tx) => tx.get(checked, key)))
  }
  await output.fails('list', () => Array.fromAsync(checked.list()))
  await output.fails('decode', () => jsonCodec().decode(notJson))
  const quoting = dure.keyspace('quoting', { schema: quotingSchema })
  await output.fails('a schema that quotes its input', () => quoting.put('ada', card))
  output.add('keyspace', cards)
}

/** Reports a value as Valibot does. */
const quotingSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: () => ({ issues: [{ message: `Invalid type: Expected number but received "${CANARY}"` }] }),
  },
} as const

async function queues({ dure, output, onTrouble }: Drive): Promise<void> {
  const charges = dure.queue<z.infer<typeof Card>, unknown>('charges', { schema: Card })
  await refusesBadValues(output, 'add', (value) => charges.add(value))
  const outcomes: Record<string, () => unknown> = {
    ok: () => card,
    throws: decline,
    large: () => tooLarge,
    lossy: () => lossy,
  }
  const worker = await charges.work((job) => outcomes[job.name!]!(), { attempts: 1, onTrouble })
  const jobs = await Promise.all(Object.keys(outcomes).map((name) => charges.add(card, { name })))
  for (const job of jobs) {
    await job.result({ waitMs }).catch((error) => output.add('result', error))
    output.add('job handle', job)
  }
  await dure.queue('charges').add(misfit)
  await until(() => output.has('fails schema validation ('))
  await dure
    .queue('texts')
    .add(CANARY, card as never)
    .catch((error) => output.add('add', error))
  output.add('queue', [charges, worker])
}

async function topics({ dure, output, onTrouble }: Drive): Promise<void> {
  const payments = dure.topic('payments', { schema: Card })
  await refusesBadValues(output, 'publish', (value) => payments.publish(value))
  await output.fails('a bad header', () => payments.publish(card, { headers: { token: `${CANARY}\ud800` } }))
  await payments.publish(card, { headers: { token: CANARY } })
  const group = await payments.subscribe('mail', decline, { attempts: 1, from: 'start', onTrouble })
  await until(() => output.has('group mail of topic payments'))
  await dure.topic('others').publish(misfit)
  await dure
    .topic('others', { schema: Card })
    .subscribe('audit', () => {}, { attempts: 1, from: 'start', onTrouble })
  await until(() => output.has('group audit of topic others'))
  output.add('topic', [payments, group])
}

async function eventStores({ dure, output, onTrouble }: Drive): Promise<void> {
  const options = { initial: card, evolve: (state: typeof card) => state }
  const accounts = dure.eventStore('accounts', { ...options, schema: Card })
  await accounts.decide('ada', () => [card])
  await refusesBadValues(output, 'append', (value) => accounts.decide('ada', () => [value]))
  await output.fails('a decision', () => accounts.decide('ada', () => CANARY as never))
  await dure.eventStore('older', options).decide('bob', () => [misfit])
  await output.fails('load', () => dure.eventStore('older', { ...options, schema: Card }).get('bob'))
  const projection = dure.projection('totals', { from: accounts, version: 1, handle: decline, onTrouble })
  const running = await projection.run()
  await until(() => output.has('projection totals'))
  output.add('event store', [accounts, projection, running])
}

async function sagas({ dure, output, onTrouble }: Drive): Promise<void> {
  const results: Record<string, () => unknown> = {
    ok: () => card,
    throws: decline,
    large: () => tooLarge,
    date: () => ({ ...card, at: new Date() }),
  }
  const checkout = dure.saga(
    'checkout',
    async (steps, input: typeof card & { kind: string }) => {
      await steps.step('reserve', () => card, { undo: () => card })
      return steps.step('charge', results[input.kind]!, { attempts: 1 })
    },
    { schema: Card.extend({ kind: z.string() }) },
  )
  await checkout.work({ onTrouble })
  await refusesBadValues(output, 'start', (value) =>
    checkout.start({ ...(value as object), kind: 'ok' } as never, { id: 'bad' }),
  )
  for (const kind of Object.keys(results)) {
    const run = await checkout.start({ ...card, kind }, { id: kind })
    if (kind === 'throws' || kind === 'large') {
      await until(() => output.has(`saga checkout/${kind}: is stuck`))
      await output.fails('saga result', () => run.result({ waitMs: 100 }))
    } else await run.result({ waitMs })
    output.add('run handle', run)
  }
  await checkout
    .start({ number: `other ${CANARY}`, kind: 'ok' }, { id: 'ok' })
    .catch((error) => output.add('start', error))
  output.add('saga', checkout)
}

async function cachesAndBlobs({ dure, output }: Drive): Promise<void> {
  const profiles = dure.cache('profiles', { ttlMs: 60_000, schema: Card })
  for (const [key, load] of [() => card, () => misfit, () => tooLarge, decline].entries())
    await profiles.getOrCompute(String(key), load).catch((error) => output.add('cache', error))
  const scans = dure.blobs('scans', { schema: Card })
  await scans.put('ada', notJson, { metadata: card })
  await refusesBadValues(output, 'blob', (metadata) => scans.put('bob', notJson, { metadata }))
  await output.fails('a wrong checksum', () =>
    scans.put('bob', notJson, { metadata: card, sha256: '0'.repeat(64) }),
  )
  await scans.put('text', CANARY as never, { metadata: card }).catch((error) => output.add('blob', error))
  output.add('cache and blobs', [profiles, scans])
}

async function services({ dure, output }: Drive): Promise<void> {
  const origin = await serve((request, response) => {
    const path = request.url!.split('?')[0]
    if (path === '/cut') request.socket.destroy()
    else if (path === '/garbage') request.socket.end(`${CANARY}\r\n\r\n`)
    else if (path === '/moved') response.writeHead(302, { location: `/sign-in?token=${CANARY}` }).end()
    else if (path === '/astray') response.writeHead(307, { location: `http://[?token=${CANARY}` }).end()
    else response.writeHead(path === '/ok' ? 200 : path === '/declines' ? 409 : 500).end()
  })
  const bank = dure.service('bank')
  const registration = await bank.register({ url: origin })
  const query = `?token=${CANARY}`
  const init = { method: 'POST', headers: { authorization: CANARY }, body: CANARY }
  for (const path of ['/ok', '/fails', `http://ada:${CANARY}@bank/ok`]) await bank.fetch(path + query, init)
  for (const path of ['/garbage', '/astray', '/cut', 'http://other/ok', 'ok', `http://${CANARY}@other/ok`])
    await output.fails(`fetch of ${path.replace(CANARY, 'user')}`, () => bank.fetch(path + query, init))
  await output.fails('a bad header', () => bank.fetch('/ok', { headers: { authorization: `${CANARY}\n-` } }))
  for (const url of [origin + query, origin.replace('//', `//ada:${CANARY}@`)])
    await output.fails('register', () => bank.register({ url }))
  const participants = [`${origin}/declines`, `${origin}/moved`, 'ftp://bank/hold']
  for (const [id, url] of participants.entries())
    await output.fails('reserve', () =>
      dure.reserve(`r${id}`, (parts) => parts.try(url + query, card), { timeoutMs: 2_000 }),
    )
  output.add('service', [bank, registration])
}

async function adminApi({ dure, output }: Drive): Promise<void> {
  const app = new Hono().use('/admin/*', adminApp(dure, { authorize: () => true }))
  const headers = { 'content-type': 'application/json', authorization: CANARY }
  const statuses: number[] = []
  for (const body of [JSON.stringify({ data: card }), JSON.stringify(misfit), CANARY]) {
    const response = await app.request('/admin/v1/queues/posted/jobs', { method: 'POST', headers, body })
    statuses.push(response.status)
    output.add('admin response', await response.text())
  }
  expect(statuses).toEqual([200, 400, 400])
  await until(() => output.has("event: 'audit'"))
}

export async function driveBlocks(drive: Drive): Promise<void> {
  const blocks = [keyspaces, queues, topics, eventStores, sagas, cachesAndBlobs, services, adminApi]
  for (const block of blocks) await block(drive)
  const { dure, output } = drive
  output.add('dure', dure)
  output.add('health', await dure.health())
  output.add('metrics', await dure.metrics())
}
