import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Append, CommitResult, KeyValueStore, Operation } from '../key-value-store.ts'
import { limits } from '../limits.ts'
import { numberedKey, numberOfKey } from '../numbered-key.ts'
import { prefixRange } from '../prefix-range.ts'
import { absent } from '../version.ts'
import { type ConformanceCase, expectEqual, expectError, expectTrue, withStore } from './conformance-case.ts'

const one = utf8('1')
const guarantee = 'append: the store assigns numbers in commit order, without duplicates or gaps'
const invalid = { code: 'invalid', outcome: 'failed' } as const

const append = (key: Uint8Array, value = one, count?: number): Append => ({
  kind: 'append',
  key,
  value,
  ...(count !== undefined && { count }),
})

/** Asserts that the commit succeeded, and returns its sequence numbers. */
function numbersOf(result: CommitResult): readonly number[] | undefined {
  if (!result.committed) throw new Error('expected the commit to succeed')
  return result.numbers
}

const appendTo = async (store: KeyValueStore, key: Uint8Array, count?: number, timeoutMs?: number) =>
  numbersOf(await store.commit({ operations: [append(key, one, count)] }, { timeoutMs }))

export const appendCases: readonly ConformanceCase[] = [
  {
    name: 'an appended value is stored under the last of its numbers, and a range from any number finds it',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        expectEqual(await appendTo(store, log), [1], 'the first number')
        expectEqual(await appendTo(store, log, 3), [4], 'the last of three numbers')
        expectEqual(await appendTo(store, log), [5], 'the number after them')
        const foundFrom = async (number: number) => {
          const range = { ...prefixRange(log), from: numberedKey(log, number) }
          return (await Array.fromAsync(store.range(range))).map((row) => numberOfKey(row.key))
        }
        expectEqual(await foundFrom(1), [1, 4, 5], 'the rows from 1')
        for (const number of [2, 3, 4])
          expectEqual(await foundFrom(number), [4, 5], `the rows from ${number}`)
        expectEqual(await foundFrom(6), [], 'the rows from 6')
      }),
  },
  {
    name: 'a commit appends several values, to one key and to others, among other operations',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        await store.put(key('b'), one)
        const operations: Operation[] = [
          append(key('log/'), utf8('first')),
          { kind: 'put', key: key('a'), value: one },
          append(key('other/'), one, 10),
          append(key('log/'), utf8('second'), 2),
          { kind: 'delete', key: key('b') },
          { kind: 'delete', key: key('missing') },
          append(key('log/'), utf8('third')),
        ]
        const result = await store.commit({ operations })
        expectEqual(numbersOf(result), [1, 0, 10, 3, 0, 0, 4], 'the numbers')
        const existed = result.committed && result.existed
        expectEqual(existed, [false, false, false, false, true, false, false], 'existed')
        const rows = await Array.fromAsync(store.range(prefixRange(key('log/'))))
        expectEqual(
          rows.map(({ value }) => text(value)),
          ['first', 'second', 'third'],
          'the values',
        )
        expectEqual(
          (await store.get(numberedKey(key('other/'), 10))).value,
          one,
          'what was appended elsewhere',
        )
        expectEqual('numbers' in (await store.commit({ operations: [] })), false, 'numbers without an append')
      }),
  },
  {
    name: 'deleting a row, even the last one, does not reset the numbering',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        await appendTo(store, log, 2)
        await appendTo(store, log)
        for (const number of [2, 3]) {
          expectEqual(await store.delete(numberedKey(log, number)), { existed: true }, 'the deletion')
        }
        expectEqual(await Array.fromAsync(store.range(prefixRange(log))), [], 'the rows that are left')
        expectEqual(await appendTo(store, log), [4], 'the next number')
      }),
  },
  {
    name: 'a failed commit consumes no numbers',
    guarantee,
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        const { version } = await store.put(key('a'), one)
        await appendTo(store, log)
        const comparisons = [
          { key: key('a'), version },
          { key: key('missing'), version },
        ]
        const failed = await store.commit({ comparisons, operations: [append(log)] })
        expectEqual(failed, { committed: false, found: [version, absent] }, 'the result')
        const asEmpty = { ranges: [{ ...prefixRange(log), rows: [] }], operations: [append(log)] }
        expectEqual((await store.commit(asEmpty)).committed, false, 'committed on a range with a row')
        expectEqual(await appendTo(store, log), [2], 'the next number')
      }),
  },
  {
    name: 'a conditional append applies only if nothing was appended since the read',
    guarantee: 'commit: a compared range contains exactly the rows that were read',
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        await appendTo(store, log)
        const after = { ...prefixRange(log), from: numberedKey(log, 2), rows: [] }
        const transaction = { ranges: [after], operations: [append(log)] }
        expectEqual(numbersOf(await store.commit(transaction)), [2], 'the number of the first')
        expectEqual((await store.commit(transaction)).committed, false, 'committed again')
      }),
  },
  {
    name: 'concurrent appends get each number once, and no row appears below one that a reader has read',
    guarantee,
    run: async (context) => {
      const clients = 4
      const each = 8
      await withStore(context, async (reader, key) => {
        const log = key('log/')
        const given: number[] = []
        const append = async (client: number) => {
          await withStore(context, async (store) => {
            for (let i = 0; i < each; i++)
              given.push(...(await appendTo(store, log, 1 + ((client + i) % 3), 30_000))!)
          })
        }
        let isOver = false
        const writing = Promise.all(Array.from({ length: clients }, (_, client) => append(client))).finally(
          () => (isOver = true),
        )
        // Avoid an unhandled rejection if a writer fails. Its error is rethrown below, after the reader has stopped.
        writing.catch(() => undefined)
        const seen: number[] = []
        const readOn = async () => {
          const range = { ...prefixRange(log), from: numberedKey(log, (seen.at(-1) ?? 0) + 1) }
          for await (const row of reader.range(range)) seen.push(numberOfKey(row.key))
        }
        while (!isOver) {
          await readOn()
          await context.clock.sleep(1)
        }
        await writing
        await readOn()
        expectEqual(
          seen.length,
          clients * each,
          'the rows that the reader found by resuming after its last row',
        )
        expectEqual(
          seen,
          given.sort((left, right) => left - right),
          'the numbers that the writers were given',
        )
        let total = 0
        for (let client = 0; client < clients; client++)
          for (let i = 0; i < each; i++) total += 1 + ((client + i) % 3)
        expectEqual(seen.at(-1), total, 'the last number, which equals the total count')
      })
    },
  },
  {
    name: 'a retried append applies once and returns the same number',
    guarantee: 'applied once, even if retried',
    needs: ['idempotentRetries'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        const transaction = { operations: [append(log, one, 2)], idempotencyKey: `${context.prefix}append` }
        const first = await store.commit(transaction)
        expectEqual(numbersOf(first), [2], 'the number')
        await appendTo(store, log)
        expectEqual(await store.commit(transaction), first, 'the result of the retry')
        await withStore(context, async (other) => {
          expectEqual(await other.commit(transaction), first, 'the result of a retry by another client')
        })
        const larger = { ...transaction, operations: [append(log, one, 3)] }
        await expectError(() => store.commit(larger), { ...invalid, says: 'idempotency key' })
        expectEqual(await appendTo(store, log), [4], 'the next number')
      }),
  },
  {
    name: 'a watch sees appends as puts, in order',
    guarantee: 'watch: every change exactly once, in commit order',
    needs: ['watch'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        const watch = store.watch(prefixRange(log), { from: await store.cursor() })
        await store.commit({ operations: [append(log, utf8('a')), append(log, utf8('b'), 5)] })
        await store.delete(numberedKey(log, 1))
        await appendTo(store, log)
        const seen: string[] = []
        for await (const change of watch) {
          seen.push(`${change.kind} ${numberOfKey(change.key)}`)
          if (seen.length === 4) break
        }
        expectEqual(seen, ['put 1', 'put 6', 'delete 1', 'put 7'], 'the changes')
      }),
  },
  {
    name: 'an appended row expires with its lease or time to live, and its number is not reused',
    guarantee: 'lease: its keys are deleted when it ends',
    needs: ['leases'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        const lease = await store.lease({ ttlMs: 10_000 })
        await store.commit({
          operations: [
            { ...append(log), lease },
            { ...append(log), ttlMs: 3_000 },
          ],
        })
        expectEqual((await Array.fromAsync(store.range(prefixRange(log)))).length, 2, 'the rows at first')
        await lease.release()
        expectEqual((await store.get(numberedKey(log, 1))).exists, false, 'the row of the lease exists')
        const startedMs = context.clock.nowMs()
        while ((await store.get(numberedKey(log, 2))).exists) {
          expectTrue(context.clock.nowMs() - startedMs < 30_000, 'the row expires')
          await context.clock.sleep(100)
        }
        expectEqual(await appendTo(store, log), [3], 'the next number')
        const late = { operations: [{ ...append(log), lease }] }
        await expectError(() => store.commit(late), { code: 'lease-lost', outcome: 'failed' })
        expectEqual(await appendTo(store, log), [4], 'the number after a commit that was refused')
      }),
  },
  {
    name: 'an append beyond the limits is refused, stating the limit',
    guarantee: 'limits are stated and enforced',
    run: (context) =>
      withStore(context, async (store, key) => {
        const log = key('log/')
        const refuse = (operations: readonly Operation[], says: string) =>
          expectError(() => store.commit({ operations }), { ...invalid, says })
        await refuse([append(log, one, 0)], '1')
        await refuse([append(log, one, limits.appendCountMax + 1)], `${limits.appendCountMax}`)
        const long = new Uint8Array(limits.appendKeyBytesMax + 1).fill(0x61)
        await refuse([append(long)], `${limits.appendKeyBytesMax}`)
        await refuse([append(log), { kind: 'delete', key: numberedKey(log, 1) }], 'same key')
        expectEqual(
          await appendTo(store, log, limits.appendCountMax),
          [limits.appendCountMax],
          'the largest allowed append',
        )
      }),
  },
]
