/** Sagas, reservations, services and guarded calls. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import {
  currentCall,
  DureError,
  guard,
  open,
  type Reserving,
  type Saga,
  type SagaRun,
  type Steps,
} from 'dure'
import { idempotent, participant } from 'dure/express'

const directory = mkdtempSync(join(tmpdir(), 'dure-program-'))
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
const dure = await open({ directory })
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )

const undone: string[] = []
const trip: Saga<{ nights: number }, string> = dure.saga(
  'trip',
  async (steps: Steps, { nights }) => {
    const room = await steps.step(
      'room',
      ({ key, attempt }) => `${nights} nights as ${key}, attempt ${attempt}`,
      {
        undo: ({ key }) => undone.push(key),
      },
    )
    await steps.sleep('cool down', 10)
    await steps.step(
      'pay',
      () => {
        if (nights > 7) throw new Error('too expensive')
      },
      { undo: ({ key }) => undone.push(key), onError: () => 'fail', timeoutMs: 20_000 },
    )
    return room
  },
  { version: 1, keepMs: 3_600_000 },
)
const tour = dure.saga('tour', async (steps) => {
  const booked = await steps.call('trip', trip, { nights: 1 })
  const { name, value } = await steps.race('answer', {
    yes: () => steps.receive<string>('yes'),
    late: () => steps.sleep('a day', 86_400_000),
  })
  const tip = await codeOf(steps.receive('tip', { waitMs: 10, sentAs: 'money' }))
  return [steps.id, booked, name, value, tip]
})
const workers = [await trip.work({ concurrency: 5 }), await tour.work()]

const run: SagaRun<string> = await trip.start({ nights: 2 }, { id: 'short' })
print('result', await run.result({ waitMs: 60_000 }))
print('same id', await (await trip.start({ nights: 3 }, { id: 'short' })).result())
const state = await trip.get('short').state()
print('state', state?.state, state?.version, ...state!.steps.map(({ name, state }) => `${name} ${state}`))
await dure.transact((tx) => tx.start(trip, { nights: 8 }, { id: 'long' }))
print('failure', await codeOf(trip.get('long').result()), undone.splice(0))

const touring = await tour.start(undefined, { id: 'alice' })
await touring.send('yes', 'with pleasure', { idempotencyKey: 'answer-1' })
print('child, race, message', await touring.result())
print('retry, skip', await touring.retry(), await touring.skip('answer'))
print('cancel', await touring.cancel('rain'), await codeOf(touring.result()), undone.splice(0))
for (const worker of workers) await worker[Symbol.asyncDispose]()

const stock = dure.keyspace<number>('stock')
await stock.put('cup', 2)
const hold = participant<{ item: string }>(dure, {
  async try(tx, { item }) {
    const { value: left = 0 } = await tx.get(stock, item)
    if (left === 0) throw new Error('sold out')
    tx.put(stock, item, left - 1)
  },
  confirm() {},
  async cancel(tx, { item }) {
    tx.put(stock, item, (await tx.get(stock, item)).value! + 1)
  },
})
const answerOnce = idempotent(dure)
let orders = 0
const server = createServer(async (incoming, response) => {
  const request = Object.assign(incoming, { body: await json(incoming).catch(() => undefined) })
  if (request.url === '/hold') hold(request, response)
  else answerOnce(request, response, () => response.end(`order ${++orders}`))
}).listen(0, '127.0.0.1')
await once(server, 'listening')
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

const reserve = (id: string, ...items: string[]) =>
  dure.reserve(id, async (parts: Reserving) => {
    for (const item of items) await parts.try(`${url}/hold`, { item })
  })
print('reserve', await codeOf(reserve('o-1', 'cup')), await codeOf(reserve('o-2', 'cup', 'pot')))
// Cancellation goes on after `reserve` has rejected.
while ((await stock.get('cup')).value === 0) await setTimeout(10)
print('stock', (await stock.get('cup')).value)

const shop = dure.service('shop')
const registration = await shop.register({ url })
const order = async (idempotencyKey: string) =>
  (await shop.fetch('/orders', { method: 'POST', idempotencyKey, timeoutMs: 60_000 })).text()
print('service', await order('a'), await order('a'), await order('b'), (await shop.instances()).length)
await registration[Symbol.asyncDispose]()
server.close()

const price = guard(
  async (item: string) => {
    if (item !== 'cup') throw new Error('no price')
    return currentCall()!.signal.aborted ? 0 : 4
  },
  { fallback: () => 1 },
)
for (const item of ['cup', 'pot']) {
  const { value, isFallback } = await price(item)
  print('guard', value, isFallback)
}

await dure.close()
// On df238f8 a timer of the reservations outlives `close`.
process.stdout.write('', () => process.exit())
