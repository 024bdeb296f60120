import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import type { Saga, Steps } from '../../../src/entries/index.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { DAY, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { options, startLoop } from './loops.ts'

const wallet = (paid: unknown[], max: number) => async (steps: Steps) => {
  for await (const { number, value, reply } of steps.messages('requests', ['pay'], {
    schemas: { pay: z.number().max(max) },
  }))
    await reply(await steps.step(`pay ${number}`, () => paid.push(value)))
}

test('a rejected question never runs, whereas a rejected message waits for another schema', async () => {
  const paid: unknown[] = []
  const { dure, run, ask, deploy } = await startLoop(wallet(paid, 500))
  await run.send('pay', 700)
  expect([await ask('pay', 800, 'first'), await ask('pay', 400)]).toEqual(['invalid', 1])
  await deploy(wallet(paid, 1_000))
  expect(await ask('pay', 800, 'first')).toBe('invalid')
  await dure.advance(DAY)
  expect(paid).toEqual([400, 700])
})

test('a repeated question runs once in a busy run, and again after a restart', async () => {
  const { run, ask, close, deploy, settle } = await startLoop(wallet([], 500))
  const crowd = async () => {
    for (const visitor of range(1_000)) await run.send('watch', undefined, { idempotencyKey: `${visitor}` })
  }
  await close()
  expect(await ask('pay', 1, 'order')).toBe('not-acquired')
  await crowd()
  expect(await ask('pay', 1, 'order')).toBe('not-acquired')
  await deploy()
  expect(await ask('pay', 1, 'order')).toBe(1)
  await run.cancel()
  await settle()
  await close()
  await run.restart({ repeat: 'all' })
  await crowd()
  await deploy()
  expect(await ask('pay', 1, 'order')).toBe(2)
})

test.each([[['a']], [['a', 'b']]])('runs of %j that ask each other share their slots', async (names) => {
  const { dure, logged } = await start()
  const counts = { paid: 0 }
  const sagas: Saga<undefined, void>[] = names.map((name, at) =>
    dure.saga(
      name,
      async (steps) => {
        for await (const message of steps.messages('requests', ['pay', 'credit'])) {
          if (message.name === 'credit') return message.reply()
          await steps.step('pay', async ({ key }) => {
            await sagas
              .at(at - 1)!
              .get(`to ${steps.id}`)
              .ask('credit', 1, { idempotencyKey: key, waitMs: 10_000 })
            counts.paid++
          })
        }
      },
      options,
    ),
  )
  for (const saga of sagas) {
    for (const id of range(12)) await (await saga.start(undefined, { id: `${id}` })).send('pay')
    await dure.advance(1)
    for (const id of range(12)) await saga.start(undefined, { id: `to ${id}` })
  }
  for (const saga of sagas) await saga.work({ concurrency: 2 })
  await dure.advance(MINUTE)
  expect(counts.paid).toBe(12 * names.length)
  expect(logged('step-retrying')).toEqual([])
})

test('a step that asks an independent saga keeps its slot', async () => {
  const { dure, run, close } = await startLoop(wallet([], 500))
  await close()
  let asked = 0
  const order = dure.saga('order', (steps) => steps.step('pay', () => run.ask('pay', ++asked)), options)
  await order.work({ concurrency: 1 })
  for (const id of ['a', 'b']) await order.start(undefined, { id })
  await dure.advance(10_000)
  expect(asked).toBe(1)
})

test('a step that awaits the result of another run keeps its slot', async () => {
  const { dure } = await start()
  const wait = vi.fn((): Promise<void> => task.get('later').result())
  const task: Saga<undefined, void> = dure.saga('task', (steps) => steps.step('wait', wait), options)
  for (const id of ['a', 'b']) await task.start(undefined, { id })
  await task.work({ concurrency: 1 })
  await dure.advance(10_000)
  expect(wait).toHaveBeenCalledOnce()
})

test.each([1, 2])(
  'a reply does not wait for a slot, and a concurrency of %i is exceeded only while all slots wait',
  async (concurrency) => {
    const { dure } = await start()
    const seen: string[] = []
    const task: Saga<string, void> = dure.saga(
      'task',
      (steps, kind: string) =>
        steps.step('work', async () => {
          seen.push(kind)
          if (kind === 'slow') return dure.sleep(20_000)
          await task
            .get('1')
            .ask('ping', 1, { waitMs: 500 })
            .catch(() => seen.push('answered'))
        }),
      options,
    )
    for (const [id, kind] of ['asks', 'slow', 'slow'].entries()) await task.start(kind, { id: `${id}` })
    await task.work({ concurrency })
    await dure.advance(550)
    expect(seen.slice(0, 3)).toEqual(['asks', 'slow', 'answered'])
  },
)

test.each([false, true])(
  'concurrent questions get their replies without reading them (keys: %s)',
  async (hasKeys) => {
    const { dure, run, settle } = await startLoop(async (steps) => {
      for await (const { value, reply } of steps.messages('requests', ['echo'])) await reply(value)
    })
    const reads = vi.spyOn(dure.store, 'getMany')
    const replies = range(10).map((n) => run.ask('echo', n, { idempotencyKey: hasKeys ? `${n}` : undefined }))
    await settle()
    expect(await Promise.all(replies)).toEqual(range(10))
    const parts = reads.mock.calls.flatMap(([keys]) => keys.map((key) => text(key).split('\0')[2]))
    expect(parts).toContain('in')
    expect(parts).not.toContain('end')
  },
)

test.each(['cursor', 'watch'] as const)(
  'a question gets its reply although its first %s fails',
  async (method) => {
    const { dure, ask, settle } = await startLoop(wallet([], 500))
    await settle()
    const fail = (): never => {
      throw new DureError('unavailable', 'the connection was lost')
    }
    vi.spyOn(dure.store, method).mockImplementationOnce(method === 'cursor' ? async () => fail() : fail)
    expect(await ask('pay', 1)).toBe(1)
  },
)
