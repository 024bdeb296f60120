import { expect, test } from 'vitest'
import { sleep } from '../../../blocks/core/block-context.ts'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { byClient } from './testing/by-client.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'
import { SteppedClient } from './testing/stepped-client.ts'

const keyOf = (name: string): Uint8Array => utf8(`visits\0${name}`)
/**
 * `a` is in partition 1, `m` and `n` are in partition 2, and `x` is in partition 3. A cross-partition transaction
 * stores its commit record in the partition of the first key that it writes.
 */
const [a, m, n, x] = [keyOf('a'), keyOf('m'), keyOf('n'), keyOf('x')]
const puts = (value: string, ...keys: Uint8Array[]) => ({
  operations: keys.map((key): Operation => ({ kind: 'put', key, value: utf8(value) })),
})
const valuesOf = (found: readonly Stored[]): string =>
  found.map(({ value }) => (value ? text(value) : '-')).join(' ')

interface Stage {
  readonly cluster: ScenarioCluster
  readonly first: SteppedClient
  readonly second: SteppedClient
  wait(forMs: number): Promise<unknown>
  read(...keys: Uint8Array[]): Promise<string>
}

const schedule = (play: (stage: Stage) => Promise<void>) => async (): Promise<void> => {
  const cluster = new ScenarioCluster(1, { nodes: 3 })
  cluster.becomeQuiet()
  const clients: SteppedClient[] = []
  for (const name of ['first', 'second'])
    cluster.world
      .spawn(name)
      .startNow((runtime) => void clients.push(new SteppedClient(runtime, cluster.addresses)))
  await byClient(cluster, async (store, runtime) => {
    await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['m', 'x'] })
    for (const client of clients) for (const key of [a, m, n, x]) await client.store.put(key, utf8('old'))
    await play({
      cluster,
      first: clients[0]!,
      second: clients[1]!,
      wait: (forMs) => sleep(runtime, forMs),
      read: async (...keys) => valuesOf(await store.getMany(keys)),
    })
  })
}

test('the older of two transactions wins, and the younger one retries', async () => {
  const lines = [
    `${'older: writes a and m'.padEnd(44)}│ younger: writes x and m`,
    `${'─'.repeat(44)}┼${'─'.repeat(44)}`,
  ]
  await schedule(async ({ first, second, wait, read }) => {
    for (const client of [first, second]) {
      client.onAnswer = (step, partition, response) => {
        const said =
          response.status === 'command'
            ? response.result.kind
            : step === 'free'
              ? 'aborts the holder'
              : undefined
        if (said === undefined) return
        const line = `${step.padEnd(6)} in partition ${partition} → ${said}`
        lines.push(client === first ? `${line.padEnd(44)}│` : `${''.padEnd(44)}│ ${line}`)
      }
    }
    const older = first.store.commit(puts('older', a, m))
    const hold = await first.before('hold in 2')
    await wait(10)
    const younger = second.store.commit(puts('younger', x, m))
    const decide = await second.before('decide in 3')
    hold()
    await older
    await wait(200)
    expect(await read(a, m, x)).toBe('older older old')
    decide()
    await younger
    expect(await read(a, m, x)).toBe('older younger younger')
  })()
  await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('older-wins.txt')
})

test(
  'a transaction does not commit if a key that it only read changes before the decision',
  schedule(async ({ first, second, read }) => {
    const comparisons = [{ key: m, version: (await first.store.get(m)).version }]
    const commit = first.store.commit({ comparisons, ...puts('new', a) })
    const decide = await first.before('decide in 1')
    await second.store.put(m, utf8('new'))
    expect(await read(a, m)).toBe('old new')
    decide()
    expect((await commit).committed).toBe(false)
  }),
)

test(
  'a transaction fails if a partition does not respond to its hold request',
  schedule(async ({ first, read, wait }) => {
    first.lost.add('hold in 2')
    await expect(first.store.commit(puts('new', a, m, x), { timeoutMs: 500 })).rejects.toMatchObject({
      outcome: 'failed',
    })
    await wait(200)
    expect(await read(a, m, x)).toBe('old old old')
  }),
)

test(
  'a committed transaction is visible before it is finished',
  schedule(async ({ first, read }) => {
    first.lost.add('finish in 1')
    await first.store.commit(puts('new', a, m, x))
    expect(await read(m)).toBe('new')
    expect(await read(x)).toBe('new')
  }),
)

test(
  'a reader that has found a write intent reads all its keys again',
  schedule(async ({ first, second, wait }) => {
    const commit = first.store.commit(puts('new', a, m))
    const finish = await first.before('finish in 1')
    await commit
    const found = second.store.getMany([m, n])
    const ask = await second.before('read in 2')
    finish()
    await wait(200)
    await first.store.commit(puts('newer', m, n))
    ask()
    expect(valuesOf(await found)).toBe('newer newer')
  }),
)

test(
  'a read across partitions returns a consistent snapshot',
  schedule(async ({ first, second, wait }) => {
    const stopped = second.before('get in 2')
    const found = second.store.getMany([a, m])
    const get = await stopped
    await wait(100)
    await first.store.commit(puts('new', a, m))
    get()
    expect(valuesOf(await found)).toBe('new new')
  }),
)

test(
  'keys that are created and deleted during a read are not all reported as absent',
  schedule(async ({ first, second, wait }) => {
    // Moves the value from one key to the other, so that at least one of them always exists. Calling this before each
    // read makes every single-key read find its key absent.
    const leave = async (from: Uint8Array, to: Uint8Array): Promise<void> => {
      await first.store.put(to, utf8('here'))
      await first.store.delete(from)
    }
    const stop = () => Promise.all([second.before('get in 1'), second.before('get in 2')])
    let stopped = stop()
    const found = second.store.getMany([a, m])
    for (const isLast of [false, true]) {
      const [getA, getM] = await stopped
      await leave(a, m)
      getA()
      await wait(100)
      await leave(m, a)
      if (!isLast) stopped = stop()
      getM()
    }
    expect(valuesOf(await found)).toBe('here -')
  }),
)

test(
  'nodes resolve the transactions of clients that are gone, although no client reads',
  schedule(async ({ cluster, first, second, wait, read }) => {
    const held = () => cluster.group(cluster.ids[0]!, 2).stateMachine.lockedKeys!.keys.map(text)
    first.lost.add('finish in 1')
    await first.store.commit(puts('new', a, m))
    void second.store.commit(puts('new', x, n), { timeoutMs: 60_000 })
    await second.before('decide in 3')
    await wait(1_500)
    expect(held()).toEqual([text(n)])
    await wait(11_000)
    expect(held()).toEqual([])
    expect(await read(a, m, n, x)).toBe('new new old old')
  }),
)
