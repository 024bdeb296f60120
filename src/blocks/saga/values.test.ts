import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'

interface Box {
  items: unknown[]
}

const schemaOf = (validate: StandardSchema<Box>['~standard']['validate']) => ({
  schema: { '~standard': { version: 1, vendor: 'test', validate } } satisfies StandardSchema<Box>,
})
const schemas = [
  {},
  schemaOf((value) => ({ value: value as Box })),
  schemaOf(async (value) => ({ value: value as Box })),
]
const jsonItems = fc
  .array(fc.jsonValue({ maxDepth: 2 }), { maxLength: 3 })
  .map((items): unknown[] => JSON.parse(JSON.stringify(items)))

/** Mutates `box`, and returns a copy taken before the mutation. */
function mutate(box: Box): Box {
  const before = structuredClone(box)
  box.items.push('mutated')
  return before
}

test('mutating inputs, results and messages changes no outcome', () =>
  fc.assert(
    fc.property(jsonItems, fc.constantFrom(...schemas), fc.boolean(), (items, options, replayEachStep) =>
      inVirtualTime(async ({ start, sleep }) => {
        const { dure } = start()
        /** Passes a fresh object to `call`, and mutates that object as soon as `call` returns. */
        const passing = <Result>(call: (box: Box) => Result): Result => {
          const box = structuredClone({ items })
          const result = call(box)
          mutate(box)
          return result
        }
        const returning = (): Box => {
          const box = structuredClone({ items })
          queueMicrotask(() => mutate(box))
          return box
        }
        const child = dure.saga('child', (_, box: Box) => mutate(box), options)
        const saga = dure.saga(
          'parent',
          async (steps, input: Box) => {
            const seen = [
              input,
              await steps.step('step', returning, options),
              await steps.receive<Box>('message', options),
            ].map(mutate)
            seen.push(mutate(await passing((box) => steps.call('child', child, box))))
            seen.push(
              mutate((await steps.race('race', { only: () => steps.step('raced', returning) })).value),
            )
            await steps.sleep('replay', 61_000)
            return seen
          },
          options,
        )
        await using _children = await child.work({ replayEachStep })
        await using _parents = await saga.work({ replayEachStep })
        await sleep(100)
        const run = await passing((box) => saga.start(box, { id: 'a' }))
        await passing((box) => run.send('message', box))
        for (const _ of [1, 2]) expect((await run.result()).map(mutate)).toEqual(Array(5).fill({ items }))
        const quick = await passing((box) => child.start(box, { id: 'b' }))
        expect((await Promise.all([quick.result(), quick.result()])).map(mutate)).toEqual([
          { items },
          { items },
        ])
      }),
    ),
    { seed: 1, numRuns: 20 },
  ))

test('a schema restores a Date, and without a schema one warning names the step and the field', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const saga = start({ logger }).dure.saga('trip', async (steps) => {
      const booking = () => ({ nights: [{ at: new Date(0) }] })
      const typed = await steps.step('typed', booking, {
        schema: z.object({ nights: z.array(z.object({ at: z.date() })) }),
      })
      const plain = await steps.step(`plain ${steps.id}`, booking)
      const refused = await steps
        .step('refused', () => -1, { schema: z.number().positive() })
        .catch((error) => error.code)
      await steps.sleep('replay', 61_000)
      return [typed.nights[0]!.at.getTime(), typeof plain.nights[0]!.at, refused]
    })
    await using _working = await saga.work()
    for (const id of ['1', '2'])
      expect(await (await saga.start(undefined, { id })).result()).toEqual([0, 'string', 'step-failed'])
    expect(logger.entries.filter(({ event }) => event === 'type-changed')).toMatchObject([
      {
        message: expect.stringContaining(
          'the step plain 1 returned an instance of Date as result.nights[0].at',
        ),
      },
    ])
  }))

test('ids of two UUIDs fit at any depth, and keys stay distinct and short enough for a transaction', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const uuid = '123e4567-e89b-12d3-a456-426614174000'
    const keys: string[] = []
    const saga: ReturnType<typeof dure.saga<number, void>> = dure.saga(
      'a'.repeat(63),
      async (steps, depth: number) => {
        for (const end of ['a', 'b']) {
          await steps.step(`${uuid} ${end}`, ({ key }) =>
            dure.transact(() => void keys.push(key), { idempotencyKey: key }),
          )
        }
        if (depth > 0) await steps.call(`${uuid}:${uuid}`, saga, depth - 1)
      },
    )
    await using _working = await saga.work()
    await (await saga.start(7, { id: `${uuid}:${uuid}` })).result()
    expect(new Set(keys).size).toBe(16)
  }))

test('start joins a transaction, repairs refuse one, and options of other libraries are named', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const saga = dure.saga('trip', (steps) => steps.receive('go'))
    const rolledBack = dure.transact(async (tx) => {
      expect(await saga.start(undefined, { id: 'a', tx })).toBeUndefined()
      throw new Error('rolled back')
    })
    await expect(rolledBack).rejects.toThrow('rolled back')
    const run = saga.get('a')
    expect(await run.state()).toBeUndefined()
    await dure.transact(async (tx) => {
      await saga.start(undefined, { id: 'a', tx })
      const options = { tx } as object
      const calls = [
        run.restart(options),
        run.retry(options),
        run.skip('go', 1, options),
        dure.reserve('r', () => {}, options),
      ]
      await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'invalid' })))
    })
    expect((await run.state())?.state).toBe('running')
    const foreign = { id: 'b', workflowId: 'b' }
    await expect(async () => saga.start(undefined, foreign)).rejects.toThrow('saga.start: use `id`')
  }))
