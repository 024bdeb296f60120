/** `keepMessages`, aborted steps, `ifDisconnected`, results beyond `history.count`, and MySQL's entry, on `testDure`. */
import type { RetrySagaOptions, SagaSteps, WorkOptions } from 'dure'
import { mysql } from 'dure/databases'
import { testDure } from 'dure/testing'

const MINUTE_MS = 60_000
await using dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (error: { readonly code: string }) => error.code

let isDown = true
function callBank(): void {
  if (isDown) throw new Error('the bank is down')
}

const basket = dure.saga(
  'basket',
  async (steps: SagaSteps) => {
    const items: unknown[] = []
    for await (const { name, value, reply } of steps.messages('input', ['add', 'pay'])) {
      if (name === 'add') items.push(value)
      else {
        await steps.step('charge', callBank, { attempts: 1 })
        await reply(items)
        break
      }
    }
    return items
  },
  { undoOn: [] },
)
await basket.work({ ifDisconnected: 'continue' })
for (const keepMessages of [true, false]) {
  isDown = true
  const run = await basket.start(undefined, { id: String(keepMessages) })
  for (const item of ['tea', 'cup']) await run.send('add', item)
  const answer = run.ask('pay').catch(codeOf)
  await dure.advance(1_000)
  const before = (await run.state())?.state
  isDown = false
  const options: RetrySagaOptions = { from: 'input 2', keepMessages }
  await run.retry(options)
  await dure.advance(MINUTE_MS)
  print('keepMessages', keepMessages, before, await answer, (await run.state())?.state)
}

const reserved: number[] = []
async function reserve({ signal }: { readonly signal: AbortSignal }): Promise<number> {
  let seats = 0
  for (; seats < 10 && !signal.aborted; seats++) await dure.sleep(1_000)
  reserved.push(seats)
  return seats
}
const booking = dure.saga(
  'booking',
  (steps) =>
    Promise.all([
      steps.step('reserve', reserve),
      steps.step('charge', () => dure.sleep(2_500).then(callBank), { attempts: 1 }),
    ]).then(([seats]) => seats),
  { undoOn: [] },
)
await booking.work()
isDown = true
const aborted = await booking.start(undefined, { id: 'gala' })
await dure.advance(MINUTE_MS)
isDown = false
await aborted.retry()
await dure.advance(MINUTE_MS)
print('an aborted step is repeated', reserved, await aborted.result())

const tickets = dure.queue<number, number>('tickets', { history: { count: 2 } })
const continuing: WorkOptions<number> = { ifDisconnected: 'continue' }
await tickets.work(({ data }) => 10 * data, continuing)
for (const seat of [1, 2, 3, 4]) {
  await tickets.add(seat, { idempotencyKey: `seat ${seat}` })
  await dure.advance(10_000)
}
print('beyond history.count', (await tickets.countEnded()).done, await tickets.result('seat 1'))
await dure.advance(11 * MINUTE_MS)
print('after ten minutes', (await tickets.get('seat 1').state())?.result, await tickets.result('seat 4'))

const mails = dure.queue<string, number>('mails')
await mails.workMany((jobs) => Promise.allSettled(jobs.map(({ data }) => data.length)), {
  size: 10,
  ifDisconnected: 'continue',
})
await mails.addMany(['welcome', 'bye'])
await dure.advance(MINUTE_MS)
print('workMany', (await mails.count()).waiting)
print('ifDisconnected', await mails.work(() => 0, { ifDisconnected: 'wait' as 'abort' }).catch(codeOf))

print('mysql', typeof mysql)
