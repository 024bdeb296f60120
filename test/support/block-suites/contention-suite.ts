import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'

/** Runs one slow transaction while another client keeps updating its key. */
export async function expectNoStarvation(
  [slow, fast]: readonly [Dure, Dure],
  keyspace: string,
): Promise<void> {
  const add = (dure: Dure, amount: number, runMs: number) =>
    dure.transact(
      async (tx) => {
        const accounts = dure.keyspace<number>(keyspace)
        const { value = 0 } = await tx.get(accounts, 'a')
        await sleep(runMs)
        tx.put(accounts, 'a', value + amount)
      },
      { timeoutMs: 30_000 },
    )
  let isOver = false
  let deposits = 0
  const deposit = async () => {
    for (; !isOver; deposits++) await add(fast, 1, 20)
  }
  await Promise.all([deposit(), deposit(), add(slow, 1_000_000, 500).finally(() => (isOver = true))])
  expect((await slow.keyspace(keyspace).get('a')).value).toBe(1_000_000 + deposits)
}

/** The timestamp ordering that every engine must show. `clients` returns clients of one store. */
export function contentionSuite(clients: () => readonly [Dure, Dure]): void {
  test('a slow transaction commits while fast ones keep updating its key', () =>
    expectNoStarvation(clients(), 'contended'))

  test('a slow transaction commits in a partitioned keyspace', async ({ skip }) => {
    const [dure] = clients()
    if (dure.store.guarantees.partitions !== true) skip('the store has no partitions')
    await dure.createKeyspace('contended-parts', { split: 'ring', partitions: 2 })
    await expectNoStarvation(clients(), 'contended-parts')
  })
}
