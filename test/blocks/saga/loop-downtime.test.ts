import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { DAY, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { options } from './loops.ts'

test.each([true, false])('each period gets its own messages (as generations: %s)', async (continues) => {
  const { dure } = await start()
  const startMs = Date.now()
  const meter = dure.saga(
    'meter',
    async (steps, bills: number[]) => {
      while (bills.length < 4) {
        const period = bills.length + 1
        const price = await steps.step(`plan ${period}`, () => 1)
        let units = 0
        await steps.race(`period ${period}`, {
          async usage() {
            for await (const { number } of steps.messages(`usage ${period}`, ['use']))
              units += await steps.step(`price ${period}.${number}`, () => dure.sleep(50).then(() => price))
          },
          end: () => steps.sleepUntil(`end ${period}`, startMs + period * HOUR),
        })
        bills.push(await steps.step(`bill ${period}`, () => units))
        if (continues) return steps.continueAsNew(bills)
      }
      return bills
    },
    options,
  )
  const run = await meter.start([], { id: 'a' })
  await dure.advance(5 * MINUTE)
  for (const _ of range(12)) await run.send('use').then(() => dure.advance(15 * MINUTE))
  await meter.work()
  await dure.advance(6 * HOUR)
  expect(await run.result()).toEqual([4, 4, 4, 0])
})

/** A loop beside a daily bill, which falls into two hours of downtime. Returns the messages handled two minutes after it. */
async function afterDowntime(kind: 'child' | 'failing step' | 'slow step', endsAfterMs: number) {
  const { dure, logged } = await start()
  const handled: unknown[] = []
  const invoice = dure.saga('invoice', (steps) => steps.receive('paid'), options)
  const bill = (steps: Steps) => {
    if (kind === 'child') return steps.call('bill', invoice, undefined)
    const charge = () => (kind === 'slow step' ? dure.sleep(HOUR) : Promise.reject(new Error('503')))
    return steps.step('bill', charge, { timeoutMs: DAY })
  }
  const member = dure.saga(
    'member',
    (steps) =>
      steps.race('life', {
        async changes() {
          for await (const { number, value } of steps.messages('changes', ['plan']))
            await steps.step(`change ${number}`, () => handled.push(value))
        },
        billing: () => steps.sleep('a day', DAY).then(() => bill(steps)),
        end: () => steps.sleep('end', endsAfterMs),
      }),
    options,
  )
  await invoice.work()
  const worker = await member.work()
  const run = await member.start(undefined, { id: 'a' })
  await dure.advance(DAY - MINUTE)
  await worker.close()
  await dure.advance(2 * HOUR)
  await run.send('plan', 'silver')
  await member.work()
  await run.send('plan', 'gold')
  await dure.advance(2 * MINUTE)
  return { handled, warnings: logged('saga-catching-up').length }
}

test.each(['child', 'failing step'] as const)('a late %s delays a loop by at most a minute', async (kind) => {
  expect(await afterDowntime(kind, 30 * DAY)).toEqual({ handled: ['silver', 'gold'], warnings: 0 })
})

test('a loop waits for a late step that is running, and the run says so', async () => {
  expect(await afterDowntime('slow step', 30 * DAY)).toEqual({ handled: [], warnings: 1 })
})

test('a question waits at most a minute for a late step that is running', async () => {
  const { dure } = await start()
  const report = dure.saga(
    'report',
    (steps) =>
      steps.race('life', {
        async work() {
          await steps.receive('go')
          await steps.step('export', () => dure.sleep(2 * HOUR), { timeoutMs: DAY })
        },
        async serve() {
          for await (const message of steps.messages('requests', ['status'])) await message.reply('exporting')
        },
      }),
    options,
  )
  const worker = await report.work()
  const run = await report.start(undefined, { id: 'a' })
  await dure.advance(2 * MINUTE)
  await worker.close()
  await run.send('go').then(() => dure.advance(40 * MINUTE))
  const ask = () => run.ask('status', undefined, { waitMs: 90_000 })
  const overdue = ask()
  await dure.advance(10_000)
  await report.work()
  const replies = Promise.all([overdue, ask()])
  await dure.advance(2 * MINUTE)
  expect(await replies).toEqual(['exporting', 'exporting'])
})

const payments = [
  { settleMs: 3 * MINUTE, result: 'shipped', delayMs: 3 * MINUTE },
  { settleMs: 8 * MINUTE, result: 'unpaid', delayMs: 5 * MINUTE },
].flatMap((payment) => [true, false].map((isRace) => ({ ...payment, isRace })))

test.each(payments)(
  'a step of $settleMs ms gets the five minutes that it would have had before a message (in a race: $isRace)',
  async ({ settleMs, result, delayMs, isRace }) => {
    const { dure } = await start()
    let handledAtMs = 0
    const order = dure.saga(
      'order',
      async (steps) => {
        let state = 'unpaid'
        async function pay() {
          await steps.receive('card')
          await steps.step('settle', () => dure.sleep(settleMs), { timeoutMs: 10 * MINUTE })
          state = 'shipped'
          if (isRace) await steps.receive('refund')
        }
        let seen: string | undefined
        async function serve() {
          for await (const _ of steps.messages('requests', ['ship'])) break
          seen = state
          await steps.step('note', () => void (handledAtMs = Date.now()))
        }
        await (isRace ? steps.race('life', { pay, serve }) : Promise.all([pay(), serve()]))
        return seen
      },
      options,
    )
    const worker = await order.work()
    const run = await order.start(undefined, { id: 'a' })
    await dure.advance(2 * MINUTE)
    await worker.close()
    await run.send('card').then(() => dure.advance(5 * MINUTE))
    await run.send('ship').then(() => dure.advance(MINUTE))
    const resumedAtMs = Date.now()
    await order.work()
    await dure.advance(30 * MINUTE)
    expect(await run.result({ waitMs: 0 })).toBe(result)
    expect(handledAtMs - resumedAtMs).toBeCloseTo(delayMs, -3)
  },
)

test.each(['child', 'slow step'] as const)(
  'messages do not overtake a deadline that waits for a %s, and the run says so',
  async (kind) => {
    expect(await afterDowntime(kind, DAY + HOUR)).toEqual({ handled: [], warnings: 1 })
  },
)

test('a race that begins after its deadline reports a message that its branch did not get to', async () => {
  const { dure, logged } = await start()
  const meter = dure.saga(
    'meter',
    (steps, endsAt: number) =>
      steps.race('period', {
        usage: () => steps.step('plan', () => dure.sleep(50)).then(() => steps.receive('use')),
        end: () => steps.sleepUntil('end', endsAt),
      }),
    options,
  )
  const run = await meter.start(Date.now() + HOUR, { id: 'a' })
  await run.send('use')
  await dure.advance(2 * HOUR)
  await meter.work()
  await dure.advance(MINUTE)
  expect(logged('saga-catching-up')).toMatchObject([{ step: 'period' }])
})
