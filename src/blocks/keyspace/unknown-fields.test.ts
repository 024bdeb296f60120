import { expect, test } from 'vitest'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { testDure } from '../../entries/testing.ts'
import type { Keyspace } from './keyspace.ts'
import { jsonCodec } from './value-codec.ts'

const Account = z.object({
  balance: z.number(),
  note: z.string().optional(),
  owner: z.object({ id: z.number(), name: z.string() }),
})
type Account = z.output<typeof Account>

const stored = { balance: 1, note: 'old', owner: { id: 7, name: 'Ann', isVerified: true }, isFrozen: true }
const next = { balance: 2, owner: { id: 7, name: 'Anne' } }
const kept = { balance: 2, owner: { id: 7, name: 'Anne', isVerified: true }, isFrozen: true }

const writes: Record<string, [object, (old: Keyspace<Account>, dure: Dure) => Promise<unknown>]> = {
  'tx.put after tx.get': [
    kept,
    (old, dure) => dure.transact((tx) => tx.get(old, 'a').then(() => tx.put(old, 'a', next))),
  ],
  'tx.put after tx.list': [
    kept,
    (old, dure) => dure.transact((tx) => tx.list(old).then(() => tx.put(old, 'a', next))),
  ],
  'a put with ifVersion, and its retry': [
    kept,
    async (old) => {
      const options = { ifVersion: (await old.get('a')).version, idempotencyKey: 'once' }
      await old.put('a', next, options)
      await old.put('a', next, options)
    },
  ],
  'a commit with a comparison': [
    kept,
    async (old) =>
      old.commit({
        comparisons: [{ key: 'a', version: (await old.get('a')).version }],
        operations: [{ kind: 'put', key: 'a', value: next }],
      }),
  ],
  'a plain put': [next, (old) => old.put('a', next)],
  'tx.put after tx.delete': [
    next,
    (old, dure) =>
      dure.transact(async (tx) => {
        await tx.get(old, 'a')
        tx.delete(old, 'a')
        tx.put(old, 'a', next)
      }),
  ],
}

test.for(Object.keys(writes))('the fields that an older schema lacks, after %s', async (name) => {
  const [expected, write] = writes[name]!
  for (const options of [{ schema: Account }, { codec: jsonCodec(Account) }]) {
    await using dure = await testDure()
    await dure.keyspace('accounts').put('a', stored)
    await write(dure.keyspace<Account>('accounts', options), dure)
    expect((await dure.keyspace('accounts').get('a')).value).toEqual(expected)
  }
})

async function rewrite<Value>(schema: z.ZodType<Value>, before: unknown, after: Value): Promise<unknown> {
  await using dure = await testDure()
  const { version } = await dure.keyspace('rows').put('a', before)
  await dure.keyspace<Value>('rows', { schema }).put('a', after, { ifVersion: version })
  return (await dure.keyspace('rows').get('a')).value
}

test('unchanged items of an array keep their fields, and a change that would lose some is refused', async () => {
  const Lines = z.array(z.object({ sku: z.string() }))
  const [a, b, c] = [{ sku: 'a' }, { sku: 'b' }, { sku: 'c' }]
  const gift = { ...a, isGift: true }
  expect(await rewrite(Lines, [gift, b], [c, a])).toEqual([c, gift])
  expect(await rewrite(Lines, [gift, b], [b])).toEqual([b])
  await expect(rewrite(Lines, [gift, b], [c, b])).rejects.toMatchObject({ code: 'invalid' })
})

test('a changed item keeps its fields if its id identifies it', async () => {
  const Lines = z.array(z.object({ count: z.number(), id: z.string() }))
  const line = (id: string, count: number, rest = {}) => ({ count, id, ...rest })
  const stored = [line('a', 1), line('b', 1, { isGift: true })]
  expect(await rewrite(Lines, stored, [line('b', 2)])).toEqual([line('b', 2, { isGift: true })])
  expect(await rewrite(Lines, stored, [line('c', 1)])).toEqual([line('c', 1)])
})

test('an object never inherits the fields of the one that it replaces', async () => {
  const Task = z.object({ owner: z.object({ name: z.string() }).nullable(), size: z.number() })
  const stored = { owner: { name: 'Ann', isAdmin: true }, size: 1 }
  await expect(rewrite(Task, stored, { owner: { name: 'Bob' }, size: 1 })).rejects.toThrow(
    'cannot change value.owner: it has the stored fields isAdmin',
  )
  expect(await rewrite(Task, stored, { owner: { name: 'Ann' }, size: 2 })).toEqual({ ...stored, size: 2 })
  expect(await rewrite(Task, stored, { owner: null, size: 1 })).toEqual({ owner: null, size: 1 })
})

test('an item takes its fields to another array, also inside an object that has changed', async () => {
  const Cards = z.array(z.object({ title: z.string(), due: z.object({ day: z.number() }) }))
  const Board = z.object({ lists: z.object({ todo: Cards, done: Cards }) })
  const card = (title: string, rest = {}) => ({ title, due: { day: 1, ...rest } })
  const board = <Card>(todo: Card[], done: Card[]) => ({ lists: { todo, done } })
  const [a, b] = [card('a', { hour: 9 }), card('b', { hour: 17 })]
  expect(await rewrite(Board, board([a, b], []), board([card('b')], [card('a')]))).toEqual(board([b], [a]))
  expect(await rewrite(Board, board([a, b], []), board([card('b')], []))).toEqual(board([b], []))
  await expect(rewrite(Board, board([a], []), board([], [card('A')]))).rejects.toThrow('todo[].due')
})

test('items that differ only in unknown fields are never confused', async () => {
  const Lines = z.array(z.object({ id: z.string(), count: z.number() }))
  const line = (count: number, rest = {}) => ({ id: 'shirt', count, ...rest })
  const [small, large] = [line(1, { size: 'S' }), line(1, { size: 'L' })]
  expect(await rewrite(Lines, [small, large], [line(1), line(1)])).toEqual([small, large])
  await expect(rewrite(Lines, [small, large], [line(1)])).rejects.toMatchObject({ code: 'invalid' })
  const edited = rewrite(Lines, [small, { ...large, count: 2 }], [line(2), line(2)])
  await expect(edited).rejects.toMatchObject({ code: 'invalid' })
})

test('an item with an id can be replaced by another, or be edited while it moves', async () => {
  const Tasks = z.array(z.object({ id: z.number(), isDone: z.boolean() }))
  const Board = z.object({ todo: Tasks, done: Tasks })
  const stored = { todo: [{ id: 1, isDone: false, note: 'call' }], done: [] }
  const other = { todo: [{ id: 2, isDone: false }], done: [] }
  expect(await rewrite(Board, stored, other)).toEqual(other)
  const moved = await rewrite(Board, stored, { todo: [], done: [{ id: 1, isDone: true }] })
  expect(moved).toEqual({ todo: [], done: [{ id: 1, isDone: true, note: 'call' }] })
})

const Users = z.array(z.object({ id: z.number() }))
test.for([
  ['sorts', Users.transform((users) => users.toSorted((a, b) => a.id - b.id))],
  ['filters', Users.transform((users) => users.filter(({ id }) => id > 1))],
  ['generates ids', z.array(z.object({ key: z.string().default(() => crypto.randomUUID()) }))],
] as const)('a schema that %s cannot lose or misplace unknown fields', async ([, schema]) => {
  const stored = [{ id: 2, isAdmin: true }, { id: 1 }]
  await expect(rewrite<unknown>(schema, stored, schema.parse(stored))).rejects.toThrow(
    'which the schema lacks',
  )
})

test('a field that the schema has renamed does not override the new value', async () => {
  const User = z
    .object({ name: z.string().optional(), fullName: z.string().optional() })
    .transform(({ name, fullName }) => ({ fullName: name ?? fullName }))
  expect(await rewrite(User, { name: 'Ann' }, { fullName: 'Anne' })).toEqual({ fullName: 'Anne' })
  const next = { user: { fullName: 'Anne' } }
  expect(await rewrite(z.object({ user: User }), { user: { name: 'Ann' } }, next)).toEqual(next)
})

test('a keyspace refuses a transform that cannot repeat, and still reads the inputs that are stored', async () => {
  await using dure = await testDure()
  const schema = z.number().transform((dollars) => dollars * 100)
  await dure.keyspace('prices').put('tea', 4)
  for (const options of [{ schema }, { codec: jsonCodec(schema) }]) {
    const prices = dure.keyspace<number>('prices', options)
    await expect(prices.put('tea', 4)).rejects.toThrow('changes its own output')
    expect((await prices.get('tea')).value).toBe(400)
  }
  const rounded = dure.keyspace('rounded', { schema: z.number().transform(Math.round) })
  await rounded.put('tea', 4.4)
  expect((await rounded.get('tea')).value).toBe(4)
})
