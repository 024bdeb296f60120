/** Message loops, questions, progress, abandoned children, `repeat` and steps that are retried by time, on `testDure`. */
import type { AskOptions, ChildOptions, DureError, SagaSteps } from 'dure'
import { testDure } from 'dure/testing'

const HOUR_MS = 3_600_000
await using dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))

/** Lets time pass, and returns the result of a call or the code of its error. */
async function outcomeOf(call: Promise<unknown>, durationMs = 10_000): Promise<unknown> {
  const outcome = call.catch((error: DureError) => error.code)
  await dure.advance(durationMs)
  return outcome
}

async function fillCart(steps: SagaSteps): Promise<string[]> {
  const items: string[] = []
  type Changes = { add: string; checkout: undefined }
  for await (const message of steps.messages<Changes>('changes', ['add', 'checkout'], { waitMs: HOUR_MS })) {
    if (message.name === 'checkout') break
    items.push(await steps.step(`hold ${message.number}`, () => message.value.toUpperCase()))
    await steps.report({ items })
    await message.reply(items.length)
  }
  return items
}
const cart = dure.saga('cart', fillCart, { undoOn: [] })
const ann = await cart.start(undefined, { id: 'ann' })
const once: AskOptions = { idempotencyKey: 'tea', waitMs: 5_000 }
print('without a worker', await outcomeOf(ann.ask('add', 'tea', once)))
await cart.work()
await ann.send('add', 'cup')
print('replies', await outcomeOf(ann.ask<number>('add', 'pot')), await outcomeOf(ann.ask('add', 'tea', once)))
print('progress', (await ann.state())?.progress)
print('no reply', await outcomeOf(ann.ask('checkout')), await outcomeOf(ann.result()))
const bob = await cart.start(undefined, { id: 'bob' })
print('idle loop', await outcomeOf(bob.result(), 2 * HOUR_MS))

const withdrawn: string[] = []
const approval = dure.saga(
  'approval',
  async (steps) => {
    await steps.step('request', () => {}, { undo: () => withdrawn.push(steps.id) })
    await steps.receive('approved')
  },
  { undoOn: [] },
)
const expense = dure.saga(
  'expense',
  async (steps, options: ChildOptions) => {
    await steps.race('decision', {
      approved: () => steps.call('manager', approval, undefined, options),
      late: () => steps.sleep('deadline', 60_000),
    })
  },
  { undoOn: [] },
)
await approval.work()
await expense.work()
for (const ifAbandoned of ['stop', 'cancel', 'continue'] as const) {
  await expense.start({ ifAbandoned }, { id: ifAbandoned })
  await dure.advance(120_000)
  print(ifAbandoned, (await approval.get(`${ifAbandoned}/manager`).state())?.state, withdrawn.splice(0))
}

const keys = new Set<string>()
let isBankDown = true
const signup = dure.saga(
  'signup',
  async (steps) => {
    await steps.step('welcome', ({ key }) => void keys.add(key))
    await steps.step(
      'credit',
      ({ key }) => {
        if (isBankDown) throw new Error('the bank is down')
        keys.add(key)
      },
      { retryForMs: HOUR_MS },
    )
    return 'signed up'
  },
  { undoOn: [] },
)
await signup.work({ onTrouble() {} })
const run = await signup.start(undefined, { id: 'eve' })
await dure.advance(HOUR_MS / 2)
const failing = await run.state()
isBankDown = false
print('retryForMs', failing?.state, failing?.isRetrying, await outcomeOf(run.result(), HOUR_MS / 4))
await run.cancel()
await dure.advance(10_000)
print('repeat', await run.restart({ repeat: ['credit'] }), await outcomeOf(run.result()), [...keys])
