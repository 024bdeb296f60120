import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Operation } from '../../../../src/ports/key-value/key-value-store.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const keyOf = (number: number) => Buffer.from([...Buffer.from('+test\0'), number])
const commitsOf = (size: number) =>
  fc.array(fc.uniqueArray(fc.nat(255), { minLength: size, maxLength: size }), {
    minLength: 3,
    maxLength: 40,
    size: 'max',
  })
const batches = fc.array(fc.integer({ min: 1, max: 3 }).chain(commitsOf), { minLength: 1, maxLength: 4 })

test.runIf(requirePostgres())(
  'concurrent puts have the versions, rows and changes that they would have one by one',
  { timeout: 60_000 },
  async () => {
    await using server = new PostgresServer()
    await server.start()
    const store = await server.open()
    const from = await store.cursor()
    const changes: [key: number, version: number, value: string | undefined][] = []
    const rows = new Map<number, (typeof changes)[number]>()
    for (const runs of await fc.sample(batches, { seed: 1, numRuns: 20 })) {
      const commits = runs.flat()
      const valueAt = (at: number) => (at % 29 === 28 ? undefined : 'v'.repeat(at % 4))
      const operationOf = (key: Buffer, value: string | undefined): Operation =>
        value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: Buffer.from(value) }
      const results = await Promise.all(
        commits.map((keys, at) =>
          store.commit({ operations: keys.map((key) => operationOf(keyOf(key), valueAt(at))) }),
        ),
      )
      const firstVersion = results[0]!.committed ? results[0]!.version : 0
      for (const [at, keys] of commits.entries()) {
        const [version, value] = [firstVersion + at, valueAt(at)]
        expect(results[at]).toMatchObject({ version, existed: keys.map((key) => rows.has(key)) })
        for (const key of keys) {
          if (rows.delete(key) || value !== undefined) changes.push([key, version, value])
          if (value !== undefined) rows.set(key, [key, version, value])
        }
      }
    }
    const range = { from: Buffer.from('+test'), to: Buffer.from('+u') }
    const plain = ({
      key,
      version,
      value,
    }: {
      key: Uint8Array
      version: number
      value?: Uint8Array | undefined
    }) => [key.at(-1), version, value && Buffer.from(value).toString()]
    expect(await Array.fromAsync(store.range(range), plain)).toEqual(
      [...rows.values()].sort(([a], [b]) => a - b),
    )
    const watched: unknown[] = []
    for await (const change of store.watch(range, { from }))
      if (watched.push(plain(change)) === changes.length) break
    expect(watched).toEqual(changes)
  },
)
