import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { documents, schemas, scramble } from '../core/testing/mutation.ts'
import { bytesCodec } from './value-codec.ts'

test('mutating what was written or read changes nothing, in a keyspace or a transaction', () =>
  fc.assert(
    fc.property(documents, schemas, (document, schema) =>
      inVirtualTime(async ({ start }) => {
        const { dure } = start()
        const keyspace = dure.keyspace('documents', { schema })
        const given = <Returned>(call: (value: unknown) => Returned): Returned => {
          const value = structuredClone(document)
          const returned = call(value)
          scramble(value)
          return returned
        }
        await given((value) => keyspace.put('a', value))
        await given((value) => keyspace.commit({ operations: [{ kind: 'put', key: 'b', value }] }))
        const once = { idempotencyKey: 'once' }
        const result = await dure.transact(async (tx) => {
          given((value) => tx.put(keyspace, 'c', value))
          for (const { value } of await tx.get(keyspace, ['a', 'c'])) scramble(value)
          tx.put(keyspace, 'd', (await tx.get(keyspace, 'a')).value)
          return (await tx.get(keyspace, 'c')).value
        }, once)
        scramble(result)
        scramble((await keyspace.get('a')).value)
        expect(await dure.transact(() => 'not run', once)).toEqual(document)
        expect((await Array.fromAsync(keyspace.list())).map(({ value }) => value)).toEqual(
          Array(4).fill(document),
        )
      }),
    ),
    { numRuns: 40 },
  ))

test('bytes are copied at the call, and for each reader', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const files = dure.keyspace('files', { codec: bytesCodec })
    const buffer = Uint8Array.of(1)
    const written = files.put('a', buffer)
    buffer[0] = 2
    await written
    await dure.transact(async (tx) => {
      tx.put(files, 'b', buffer)
      buffer[0] = 3
      ;(await tx.get(files, 'a')).value!.fill(4)
      tx.put(files, 'c', (await tx.get(files, 'a')).value!)
    })
    expect((await Array.fromAsync(files.list())).map(({ value }) => value[0])).toEqual([1, 2, 1])
  }))
