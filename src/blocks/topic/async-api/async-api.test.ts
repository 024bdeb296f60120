import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Ajv } from 'ajv'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

const rules = createRequire(import.meta.url).resolve('@asyncapi/specs/schemas/3.0.0.json')
const isAsyncApi = new Ajv({
  strict: false,
  validateFormats: false,
  validateSchema: false,
  meta: false,
}).compile(JSON.parse(readFileSync(rules, 'utf8')) as object)

interface Category {
  name: string
  parts: Category[]
}
const Category: z.ZodType<Category> = z.lazy(() => z.object({ name: z.string(), parts: z.array(Category) }))

test('topics are described as AsyncAPI 3, with their event schemas and consumer groups', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const orders = dure.topic('orders', { schema: z.object({ id: z.string(), at: z.date() }) })
    const categories = dure.topic('categories', { schema: Category })
    await using _payment = await orders.subscribe('payment', () => undefined)
    await orders.publish({ id: 'o-1', at: new Date(0) })
    await dure.transact((tx) => tx.publish(categories, { name: 'tea', parts: [] }))
    await dure.topic('notes').publish('anything')
    const carts = dure.eventStore('carts', {
      schema: z.object({ added: z.number() }),
      initial: 0,
      evolve: (sum: number, { added }) => sum + added,
    })
    await carts.decide('c', () => [{ added: 1 }])
    const describe = () => dure.asyncApi({ title: 'Shop', version: '1.2.0' })
    const payloadOf = async (name: string) =>
      (await describe()).components.messages[name]?.payload as Record<string, unknown> | undefined
    const isTold = async () => (await payloadOf('carts'))?.type === 'object'
    await eventually(isTold, true)
    expect(await payloadOf('orders')).toMatchObject({ properties: { id: { type: 'string' }, at: {} } })
    const document = await describe()
    expect(isAsyncApi(document), JSON.stringify(isAsyncApi.errors?.slice(0, 3))).toBe(true)
    expect(Object.keys(document.operations)).toEqual([
      'send_carts',
      'send_categories',
      'send_notes',
      'send_orders',
      'receive_orders_payment',
    ])
    expect(await payloadOf('notes')).toEqual({})
    const base = '#/components/messages/categories/payload'
    expect(JSON.stringify(await payloadOf('categories'))).toContain(`"$ref":"${base}`)
    expect(Object.keys((await dure.asyncApi({ topics: ['notes'] })).channels)).toEqual(['notes'])
  }))
