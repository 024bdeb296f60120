import { expect, test } from 'vitest'
import * as z from 'zod'
import type { Steps } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { DAY, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

async function started(body: (steps: Steps, input: number) => unknown, replayEachStep = false) {
  const { dure, logged } = await start()
  const saga = dure.saga('cart', body, { undoOn: [], keepMs: HOUR })
  const worker = await saga.work({ replayEachStep })
  return { dure, logged, saga, worker, run: await saga.start(0, { id: 'a' }) }
}

async function cart(steps: Steps) {
  const items: string[] = []
  const changes = steps.messages<{ add: string; checkout: undefined }>('changes', ['add', 'checkout'], {
    waitMs: DAY,
  })
  for await (const message of changes) {
    if (message.name === 'checkout') return items
    items.push(await steps.step(`hold ${message.number}`, () => message.value))
    await steps.report({ items })
    await message.reply(items.length)
  }
  return 'abandoned'
}

test.for([false, true])(
  'a loop answers each question, and reports before it replies (replays: %s)',
  async (replays) => {
    const { dure, run } = await started(cart, replays)
    expect(await run.ask('add', 'tea')).toBe(1)
    expect((await run.state())!.progress).toEqual({ items: ['tea'] })
    await dure.advance(HOUR)
    await run.send('add', 'cup')
    expect(await Promise.all([run.ask('add', 'pot'), run.ask('add', 'jam')])).toEqual([3, 4])
    await run.send('checkout')
    expect([await run.result(), (await run.state())!.progress]).toEqual([
      ['tea', 'cup', 'pot', 'jam'],
      { items: ['tea', 'cup', 'pot', 'jam'] },
    ])
  },
)

test('messages of several names come in the order in which they were sent', async () => {
  const { dure, saga, worker, run } = await started(cart)
  await dure.advance(MINUTE)
  await worker.close()
  for (const name of ['add', 'other', 'add', 'checkout', 'add']) await run.send(name, name)
  await saga.work()
  expect(await run.result()).toEqual(['add', 'add'])
  expect((await run.state())!.unreceived!.map(({ name }) => name)).toEqual(['other', 'add'])
})

test('the loop ends after waitMs without a message', async () => {
  const { dure, run } = await started(cart)
  await dure.advance(20 * HOUR)
  await run.send('add', 'tea')
  await dure.advance(20 * HOUR)
  expect((await run.state())!.state).toBe('waiting')
  await dure.advance(4.5 * HOUR)
  expect(await run.result({ waitMs: 0 })).toBe('abandoned')
})

test('a question that is repeated with its key is handled once, and gets the same reply', async () => {
  const { dure, saga, worker, run } = await started(cart)
  await dure.advance(MINUTE)
  await worker.close()
  await expect(run.ask('add', 'tea', { waitMs: 0, idempotencyKey: 'k' })).rejects.toThrow(
    'may still handle it',
  )
  await saga.work()
  expect(await run.ask('add', 'tea', { idempotencyKey: 'k' })).toBe(1)
  await run.send('checkout')
  expect([await run.result(), await run.ask('add', 'tea', { idempotencyKey: 'k' })]).toEqual([['tea'], 1])
})

test.for([
  ['checkout', 'ended'],
  ['cancel', 'undone'],
  ['stop', 'stopped'],
] as const)('a question without a reply is rejected after a %s', async ([how, code]) => {
  const { dure, run } = await started(cart)
  const asking = run.ask('total').catch((error) => error.code)
  await dure.advance(MINUTE)
  await (how === 'checkout' ? run.send(how) : run[how]())
  expect(await asking).toBe(code)
  await expect(run.ask('add')).rejects.toThrow('has ended')
})

test('a loop in a losing branch keeps its messages, and the others pass to the next generation', async () => {
  const credits: unknown[] = []
  const { dure, run, logged } = await started(async (steps, day) => {
    const listen = async () => {
      for await (const message of steps.messages('purchases', ['purchase'])) {
        await steps.step(`credit ${message.number}`, () => credits.push(message.value))
        await message.reply(day)
      }
    }
    await steps.race('today', { listen, day: () => steps.sleep('a day', DAY) })
    return steps.continueAsNew(day + 1)
  })
  expect(await run.ask('purchase', 5)).toBe(0)
  await dure.advance(6.5 * DAY)
  expect([await run.ask('purchase', 7), credits, logged('message-returned')]).toEqual([6, [5, 7], []])
})

test('a schema decodes the messages of its name, and an invalid one is skipped', async () => {
  const { run, logged } = await started(async (steps) => {
    for await (const { value } of steps.messages<{ at: Date }>('times', ['at'], {
      schemas: { at: z.date() },
    }))
      return value.getTime()
    return undefined
  })
  await run.send('at', 'noon')
  await run.send('at', new Date(7))
  expect([await run.result(), logged('message-refused').length]).toEqual([7, 1])
})

test('a replay never takes the progress back', async () => {
  const { dure, run } = await started(async (steps) => {
    const count = async (name: string) => {
      for (const number of range(3)) {
        await steps.sleep(`${name} ${number}`, HOUR)
        await steps.report(++total)
      }
    }
    let total = 0
    await Promise.all([count('a'), count('b')])
  })
  const stored: string[] = []
  const watch = dure.store.watch(prefixRange(utf8('+saga\0cart\0report')))
  void (async () => {
    for await (const change of watch) if ('value' in change && change.value) stored.push(text(change.value))
  })().catch(() => {}) // The watch ends with the client.
  await dure.advance(3.5 * HOUR)
  expect(stored.map(Number)).toEqual(stored.map(Number).toSorted())
  expect([new Set(stored).size, (await run.state())!.progress]).toEqual([stored.length, 6])
})

test('replies and the report are removed with their run', async () => {
  const { dure, run } = await started(cart)
  await run.ask('add', 'SECRET')
  await run.send('checkout')
  await dure.advance(2 * HOUR)
  const parts = []
  for await (const { key } of dure.store.range(prefixRange(utf8('+saga'))))
    parts.push(text(key).split('\0')[2])
  expect(parts.filter((part) => part !== 'used')).toEqual([])
})

test.for([
  [(steps) => steps.messages('loop', 'add' as never), 'pass an array'],
  [
    (steps) => Array.fromAsync(steps.messages('loop', ['add'], { schemas: { ad: z.string() } })),
    'has a schema for "ad"',
  ],
  [(steps) => steps.report('x'.repeat(70_000)), 'at most 65536'],
  [(steps) => steps.step('inside', () => steps.report(1), { attempts: 1 }), 'inside the step inside'],
] as [(steps: Steps) => unknown, string][])('a wrong call says what to do (%#)', async ([call, advice]) => {
  const { dure, run } = await started(call)
  await dure.advance(1_000)
  expect((await run.state())!.error).toContain(advice)
})

test('a question that the schema rejects fails its caller', async () => {
  const { run } = await started(async (steps) => {
    for await (const message of steps.messages('in', ['add'], { schemas: { add: z.number() } }))
      await message.reply('ok')
  })
  await expect(run.ask('add', '1')).rejects.toThrow('a message was rejected')
  expect(await run.ask('add', 1)).toBe('ok')
})

test('a question fails if its run continues as new without a reply', async () => {
  const { run } = await started(async (steps) => {
    for await (const message of steps.messages('in', ['answered', 'dropped'])) {
      if (message.name === 'dropped') return steps.continueAsNew(0)
      await message.reply('ok')
    }
  })
  expect(await run.ask('answered', 1, { idempotencyKey: 'a' })).toBe('ok')
  await expect(run.ask('dropped')).rejects.toThrow('continued as new')
  expect(await run.ask('answered', 1, { idempotencyKey: 'a' })).toBe('ok')
})

test('a repeated question fails once its reply has expired', async () => {
  const { dure, run } = await started(async (steps) => {
    for await (const message of steps.messages('in', ['add'])) await message.reply('ok')
  })
  await run.ask('add', 1, { idempotencyKey: 'a' })
  await dure.advance(DAY + HOUR)
  await expect(run.ask('add', 1, { idempotencyKey: 'a' })).rejects.toThrow('more than a day ago')
})
