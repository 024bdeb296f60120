/** `undoOn`, held runs, the result in an undo, `stop`, `patched`, `checkReplay` and restarts, on `testDure`. */
import { DureError, type ErrorClass, type ReplayReport, type Steps, type UndoStep } from 'dure'
import { testDure } from 'dure/testing'

const MINUTE_MS = 60_000
const dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )

class SoldOut extends Error {}
const undoOn: ErrorClass[] = [SoldOut]
const effects: string[] = []
let [isMailDown, hasTea] = [true, false]
const refund = ({ key, result }: UndoStep<number>) => effects.push(`refund ${result} of ${key}`)
const order = dure.saga(
  'Shop.order',
  async (steps, item: string) => {
    await steps.step('pay', ({ key }) => effects.push(key) && 40, { undo: refund })
    await steps.step('notify', ({ key }) => effects.push(key))
    await steps.step('reserve', () => item !== 'tea' || hasTea || Promise.reject(new SoldOut('no tea')))
    await steps.step('mail', () => !isMailDown || Promise.reject(new Error('down')), { attempts: 2 })
    return `${item} confirmed`
  },
  { undoOn },
)
await order.work()
const tea = await order.start('tea', { id: 'tea' })
await dure.advance(10_000)
print('business error', await codeOf(tea.result()), effects.splice(0))

const cup = await order.start('cup', { id: 'cup' })
const pot = await order.start('pot', { id: 'pot' })
await dure.advance(10_000)
const held = await cup.state()
print('outage', held?.state, held?.retryAtMs !== undefined, effects.splice(0).sort())
print('stop', await pot.stop('withdrawn'), await pot.stop(), await pot.cancel(), await codeOf(pot.result()))
isMailDown = false
await dure.advance(15 * MINUTE_MS)
print('automatic retry', await cup.result(), (await pot.state())?.state, effects.splice(0))

hasTea = true
print('restart', await tea.restart())
await dure.advance(10_000)
print('restarted', await tea.result(), effects.splice(0))

let change = async (_steps: Steps): Promise<string> => 'old code'
const signup = dure.saga(
  'signup',
  async (steps) => {
    const path = await change(steps)
    await steps.step('register', () => {})
    await steps.sleep('overdue', -1)
    return `${path}, ${await steps.receive<string>('confirmed')}`
  },
  { undoOn: [] },
)
await signup.work()
const early = await signup.start(undefined, { id: 'early' })
await dure.advance(2 * MINUTE_MS)
const summary = ({ checked, affected, problems }: ReplayReport) => [
  checked,
  affected,
  problems.map(({ id, step }) => [id, step]),
]
change = (steps) => steps.step('verify', () => 'new code')
print('unguarded change', summary(await signup.checkReplay()))
change = async (steps) =>
  (await steps.patched('verify')) ? steps.step('verify', () => 'new code') : 'old code'
print('patched change', summary(await signup.checkReplay()))
const late = await signup.start(undefined, { id: 'late' })
await early.send('unexpected', 1)
for (const run of [early, late]) await run.send('confirmed', 'yes', { idempotencyKey: 'once' })
await dure.advance(10_000)
print(
  'patched',
  await early.result(),
  await late.result(),
  (await early.state())?.unreceived?.map(({ name }) => name),
  await codeOf(late.send('confirmed', 'yes', { idempotencyKey: 'once' })),
)

const replaced = await signup.start(undefined, { id: 'revision.1' })
await dure.advance(10_000)
await dure.transact(async (tx) => {
  await replaced.stop('edited', { tx })
  await signup.start(undefined, { id: 'revision.2', tx })
})
await dure.advance(10_000)
print('replaced', (await replaced.state())?.state, (await signup.get('revision.2').state())?.state)

const thumbnails = dure.queue<number, string>('thumbnails')
await thumbnails.work(({ name, data, isLastAttempt }) => `${name} ${data} ${isLastAttempt}`)
const album = dure.saga(
  'album',
  (steps) => steps.jobs('resize', thumbnails, [1, 2], { name: 'small', attempts: 1, backoffMs: 10 }),
  { undoOn: [] },
)
await album.work()
const resizing = await album.start(undefined, { id: 'a' })
await dure.advance(10_000)
print('named fan-out', await resizing.result())
await dure.close({ timeoutMs: 0 })
