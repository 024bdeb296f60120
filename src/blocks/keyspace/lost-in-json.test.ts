import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { text } from '../../foundation/bytes.ts'
import { findJsonLoss } from '../../foundation/json/json-loss.ts'
import { readBySchema } from './read-by-schema.ts'
import { jsonCodec } from './value-codec.ts'

class Account {
  balance = 90
}
class Hidden {
  readonly #balance = 90
  get balance() {
    return this.#balance
  }
}
class Money extends Hidden {
  toJSON() {
    return `${this.balance} won`
  }
}

const { encode } = jsonCodec()

test.for([
  ['value.orders[3].total is NaN', { orders: [1, 2, {}, { total: Number.NaN }] }],
  ['value is Infinity', Number.POSITIVE_INFINITY],
  ['value.a is a Map', { a: new Map([['b', 1]]) }],
  ['value[0] is a Set', [new Set([1])]],
  ['value["first name"] is a Promise', { 'first name': Promise.resolve('Kim') }],
  ['value[1] is undefined', ['a', undefined]],
  ['value[1] is undefined', Object.assign(['a'], { 2: 'c' })],
  ['value.id is 5n, a BigInt', { id: 5n }],
  ['value.at is an invalid Date', { at: new Date('tomorrow') }],
  ['value.save is a function', { name: 'x', save: () => {} }],
  ['value.tag is Symbol(x)', { tag: Symbol('x') }],
  ['value.account is a Hidden', { account: new Hidden() }],
  ['value.bytes is a Uint8Array', { bytes: new Uint8Array(3) }],
  ['value.name is a RegExp', { name: /x/ }],
] as const)('%s, and so it is refused', async ([found, value]) => {
  await expect(encode(value)).rejects.toMatchObject({
    code: 'invalid',
    outcome: 'failed',
    message: expect.stringContaining(found),
  })
})

test('a circular value is rejected, with the path of the cycle', async () => {
  const node: Record<string, unknown> = {}
  node.next = { node }
  await expect(encode(node)).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining("'node'"),
  })
})

test.for([
  ['a Date', { at: new Date(0) }, '{"at":"1970-01-01T00:00:00.000Z"}'],
  ['what has a toJSON', [new Money()], '["90 won"]'],
  ['a plain object with a toJSON, whatever else it has', { size: Number.NaN, toJSON: () => 1 }, '1'],
  ['fields that are undefined', { a: 1, b: undefined }, '{"a":1}'],
  ['an instance with fields', new Account(), '{"balance":90}'],
  ['what is inherited', Object.assign(Object.create({ size: Number.NaN }), { a: 1 }), '{"a":1}'],
  ['nothing', [null, {}, [], '', 0, false, Object.create(null)], '[null,{},[],"",0,false,{}]'],
  ['boxed values', [Object(5), Object('a')], '[5,"a"]'],
  ['an object of another realm', runInNewContext('({ a: {} })'), '{"a":{}}'],
] as const)('%s: as JSON.stringify has it', async ([, value, json]) => {
  expect(text(await encode(value))).toBe(json)
})

test('values that JSON can represent are never rejected', async () => {
  await fc.assert(fc.property(fc.jsonValue(), (value) => findJsonLoss(value) === undefined))
})

test('a value at the depth limit is checked to its end', async () => {
  let deep: unknown = Number.NaN
  for (let i = 0; i < 1_000; i++) deep = { deep }
  await expect(encode(deep)).rejects.toThrow('is NaN')
})

test.for([Buffer.from('a'), new URL('a:b')])(
  '%o is rejected if the schema could not read it back',
  async (part) => {
    const schema = z.object({ part: z.union([z.instanceof(Buffer), z.instanceof(URL)]) })
    for (const each of [schema, schema.refine(async () => true)])
      await expect(jsonCodec(each).encode({ part })).rejects.toThrow('could not read back')
  },
)

test('a Date inside a union is read back', async () => {
  const state = z.union([z.object({ paidAt: z.array(z.date()) }), z.object({ due: z.number() })])
  const schema = z.object({ at: z.date(), label: z.string(), state })
  const value = { at: new Date(1), label: new Date(2).toJSON(), state: { paidAt: [new Date(3)] } }
  expect(await readBySchema(schema, JSON.parse(text(await jsonCodec(schema).encode(value))))).toEqual(value)
})
