import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { pause } from '../../../../src/proof/clusters/wait-for.ts'
import { moveSuite } from '../../../support/block-suites/move-suite.ts'
import { all, kafkaClients, patiently } from '../clients.ts'

const upTo = (count: number): number[] => [...Array(count).keys()]

async function usedMb(): Promise<number> {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  collectGarbage()
  await pause(200)
  collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  return (heapUsed + external) / 1e6
}

/** Groups that are behind, on a real broker. Two of the tests print their rates. */
export function describeBacklogs(port: () => number): void {
  describe('backlogs', { timeout: 120_000 }, () => {
    let clients: Awaited<ReturnType<typeof kafkaClients>>
    beforeAll(async () => {
      clients = await kafkaClients({ brokers: [`127.0.0.1:${port()}`], partitions: 3 })
    }, 60_000)
    afterAll(() => clients[Symbol.asyncDispose]())

    /** Writes one batch, whose records have distinct keys. */
    const write = (
      topic: string,
      partition: number,
      values: readonly string[],
      compression: 'none' | 'zstd' = 'none',
    ) =>
      clients.producer.send({
        compression,
        messages: values.map((value) => ({
          topic,
          partition,
          key: Buffer.from(crypto.randomUUID()),
          value: Buffer.from(value),
        })),
      })

    moveSuite(() => clients.dure)

    test('with ifExpired, a group passes expired events, and reads a recreated topic', async () => {
      const { dure, admin, logger, create } = clients
      const handled: unknown[] = []
      const consume = async (expected: readonly number[]): Promise<void> => {
        const topic = dure.topic('expiring')
        await using _member = await topic.subscribe('g', ({ data }) => handled.push(data), {
          ifExpired: 'continue',
        })
        await expect.poll(() => handled.toSorted(), patiently).toEqual(expected)
      }
      await create('expiring')
      await write('expiring', 0, ['0'])
      await consume([0])
      await write('expiring', 0, ['1', '2', '3'])
      await admin.deleteRecords({
        topics: [{ name: 'expiring', partitions: [{ partition: 0, offset: 3n }] }],
      })
      await consume([0, 3])
      await admin.deleteTopics({ topics: ['expiring'] })
      await expect.poll(() => admin.listTopics(), patiently).not.toContain('expiring')
      await create('expiring')
      await write('expiring', 0, ['4'])
      await consume([0, 3, 4])
      expect(logger.events()).toEqual(expect.arrayContaining(['events-expired', 'topic-replaced']))
    })

    test('a decoder gets the bytes of a record that is not JSON', async () => {
      await clients.create('csv')
      await write('csv', 0, ['tea,9007199254740993'])
      const topic = clients.dure.topic('csv', {
        decode: (bytes) => new TextDecoder().decode(bytes).split(','),
      })
      expect(await all(topic.read({ follow: false }))).toMatchObject([{ data: ['tea', '9007199254740993'] }])
    })

    test('every partition gets its turn, although a response holds only some', async () => {
      await clients.create('wide', {}, 12)
      for (const batch of upTo(36))
        await write(
          'wide',
          batch % 12,
          upTo(9).map(() => `"${batch % 12} ${'x'.repeat(100_000)}"`),
        )
      const events = await all(clients.dure.topic<string>('wide').read({ follow: false }))
      expect(events).toHaveLength(36 * 9)
      expect(new Set(events.slice(0, 12 * 9).map(({ data }) => Number.parseInt(data, 10))).size).toBe(12)
    })

    test('a member decompresses a backlog as it handles it', async () => {
      await clients.create('changes', {}, 6)
      const schema = JSON.stringify(
        upTo(60).map((i) => ({ type: 'string', optional: true, field: `column_${i}` })),
      )
      for (const batch of upTo(240))
        await write(
          'changes',
          batch % 6,
          upTo(250).map(() => `{"schema":${schema},"id":"${crypto.randomUUID()}"}`),
          'zstd',
        )
      const before = await usedMb()
      let handled = 0
      await using _member = await clients.dure
        .topic('changes')
        .subscribe('g', () => pause(20).then(() => handled++))
      await expect.poll(() => handled, patiently).toBeGreaterThan(20)
      const heldMb = (await usedMb()) - before
      console.log(`a member holds ${heldMb.toFixed()} MB of a zstd backlog`)
      expect(heldMb).toBeLessThan(40)
    })

    test('each of eight members fetches the topic at most once', async () => {
      const sockets: Socket[] = []
      const watch = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket)
      const fetched = (): number => sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0)
      await clients.create('shared', {}, 12)
      await write('shared', 0, ['0'])
      const topic = clients.dure.topic('shared')
      await using members = new AsyncDisposableStack()
      subscribe('net.client.socket', watch)
      members.defer(() => void unsubscribe('net.client.socket', watch))
      let handled = 0
      for (const _ of upTo(8)) members.use(await topic.subscribe('g', () => handled++))
      const shares = async () => (await topic.groups())[0]!.processes.map(({ share }) => share)
      await expect.poll(shares, patiently).toEqual(upTo(8).map(() => 2))
      const before = fetched()
      const value = `"${'x'.repeat(9_998)}"`
      for (const partition of upTo(12))
        await write(
          'shared',
          partition,
          upTo(50).map(() => value),
        )
      await expect.poll(() => handled, patiently).toBe(601)
      const ratio = (fetched() - before) / (600 * value.length)
      console.log(`eight members fetch ${ratio.toFixed(1)} times the topic's size`)
      expect(ratio).toBeLessThan(8.5)
    })
  })
}
