import { expect, test } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { eventually } from '../promises/eventually.ts'

const PATIENT = { timeoutMs: 30_000 }

/** The behaviour of `dure.limiter` that every engine must show. `clients` returns clients of one store. */
export function limiterSuite(clients: () => readonly [Dure, Dure]): void {
  test('a limiter allows exactly its count of simultaneous calls, across clients and transactions', async () => {
    const take = (dure: Dure, inTransaction: boolean) => {
      const limiter = dure.limiter('exact', { count: 100, perMs: 3_600_000 })
      return inTransaction
        ? dure.transact((tx) => limiter.take('a', { tx }), PATIENT)
        : limiter.take('a', PATIENT)
    }
    const answers = await Promise.all(
      Array.from({ length: 150 }, (_, i) => take(clients()[i % 2]!, i % 15 === 0)),
    )
    const allowed = answers.filter(({ isAllowed }) => isAllowed).map(({ remaining }) => remaining)
    expect(allowed.sort((left, right) => left - right)).toEqual(Array.from({ length: 100 }, (_, i) => i))
  })

  test('the allowance of an idle key returns, and its row expires', async () => {
    const [dure] = clients()
    const limiter = dure.limiter('brief', { count: 1, perMs: 100 })
    expect((await limiter.take('a')).isAllowed).toBe(true)
    await eventually(async () => (await dure.store.get(utf8('+limiter\0brief\0a'))).exists).toEqual(false)
    expect((await limiter.take('a')).isAllowed).toBe(true)
  })
}
