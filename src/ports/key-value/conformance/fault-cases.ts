import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { claimRows } from '../claim-rows.ts'
import type { KeyValueStore } from '../key-value-store.ts'
import { prefixRange } from '../prefix-range.ts'
import { sourceOf } from './claim-cases.ts'
import {
  type ConformanceCase,
  type ConformanceContext,
  expectEqual,
  expectTrue,
  withStore,
} from './conformance-case.ts'
import { eventually, expectLived, retryWithLongerTtl, Watcher } from './waiting.ts'

const CALL_MS = 20_000
const TTL_MS = 5_000

/**
 * Conformance cases for guarantees that must hold under faults. Each case keeps using the store while a fault is
 * injected.
 */
export const faultCases: readonly ConformanceCase[] = [
  {
    name: 'a commit that is retried until it gets a response applies once, despite a fault',
    guarantee: 'commit: applied once, even if retried',
    needs: ['faults', 'idempotentRetries'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const counter = key('counter')
        const { writes } = await during(context, (i) =>
          retried(async () => {
            const { value, version } = await store.get(counter, { timeoutMs: CALL_MS })
            const count = value === undefined ? 0 : Number(text(value))
            // If the counter already has the new value, an earlier attempt of this increment was applied, so do not
            // write again.
            if (count === i + 1) return
            expectEqual(count, i, 'the counter before a write')
            const idempotencyKey = `${context.prefix}${i}`
            const options = { idempotencyKey, ifVersion: version, timeoutMs: CALL_MS }
            await store.put(counter, utf8(`${i + 1}`), options)
          }),
        )
        expectEqual(Number(text((await store.get(counter)).value!)), writes, 'the counter')
      }),
  },
  {
    name: 'a claim is applied at most once and reports a true outcome, despite a fault',
    guarantee: 'claim: applied at most once, even if its response is lost',
    needs: ['faults', 'idempotentRetries', 'severalKeys'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const selections = [{ sources: [sourceOf(context, 'a')], limit: 1 }]
        /** The values that each claim returned, or undefined if its outcome is unknown. */
        const returned: (string[] | undefined)[] = []
        // Add a spare row, so that a claim that is wrongly applied twice moves two rows and is detected.
        await put(store, context, key('a/spare'), 'spare')
        const { writes } = await during(context, async (i) => {
          await put(store, context, key(`a/${i}`), `${i}`)
          try {
            const result = await claimRows(
              store,
              { selections, label: utf8(`${i}:`) },
              { timeoutMs: CALL_MS },
            )
            returned[i] = result.committed ? result.selected[0]!.rows.map(({ value }) => text(value)) : []
          } catch (error) {
            if (!(error instanceof DureError && (error.retryable || error.outcome === 'unknown'))) throw error
            returned[i] = error.outcome === 'failed' ? [] : undefined
          }
        })
        const values = (await Array.fromAsync(store.range(prefixRange(key(''))))).map(({ value }) =>
          text(value),
        )
        expectEqual(values.length, writes + 1, 'the number of rows')
        for (const [i, expected] of returned.entries()) {
          const moved = values
            .filter((value) => value.startsWith(`${i}:`))
            .map((value) => value.split(':')[1])
          expectTrue(moved.length <= 1, `claim ${i} moved at most one row; it moved ${moved}`)
          if (expected !== undefined) expectEqual(moved, expected, `the rows with the label of claim ${i}`)
        }
      }),
  },
  {
    name: 'a watch sees every change once and in order, despite a fault',
    guarantee: 'watch: every change exactly once, in commit order',
    needs: ['faults', 'watch', 'idempotentRetries'],
    run: (context) =>
      withStore(context, (store) =>
        withStore(context, async (writer, key) => {
          const from = await store.cursor()
          const watcher = await Watcher.ready(context, store, { from })
          const { writes } = await during(context, (i) => put(writer, context, key(`${i % 3}`), `${i}`))
          const seen = await watcher.take(writes)
          const values = seen.map((change) => (change.kind === 'put' ? text(change.value) : 'a deletion'))
          expectEqual(
            values,
            values.map((_, i) => `${i}`),
            'the values seen',
          )
          const again = await new Watcher(context, store, { from }).take(writes)
          expectEqual(
            again.map(({ cursor }) => cursor),
            seen.map(({ cursor }) => cursor),
            'the cursors of another watch afterwards',
          )
        }),
      ),
  },
  {
    name: 'a held lease and its keys survive a fault',
    guarantee: 'lease: never expires while keep-alives get through',
    needs: ['faults', 'leases'],
    run: retryWithLongerTtl(TTL_MS, (context, ttlMs) =>
      withStore(context, async (store, key) => {
        const lease = await store.lease({ ttlMs, timeoutMs: CALL_MS })
        await store.put(key('a'), utf8('1'), { lease, timeoutMs: CALL_MS })
        await during(context, () => context.clock.sleep(100))
        await context.clock.sleep(ttlMs)
        expectEqual(lease.signal.aborted, false, 'lost')
        expectEqual((await store.get(key('a'))).exists, true, 'its key exists')
        await lease.release({ timeoutMs: CALL_MS })
        expectEqual((await store.get(key('a'))).exists, false, 'its key exists after the release')
      }),
    ),
  },
  {
    name: 'a value with a time to live expires despite a fault, and not early',
    guarantee: 'put: expires after ttlMs, never earlier',
    needs: ['faults', 'leases'],
    run: (context) =>
      withStore(context, async (store, key) => {
        const { clock } = context
        const beganMs = clock.nowMs()
        await put(store, context, key('a'), '1', TTL_MS)
        await during(context, () => clock.sleep(100))
        await eventually(context, 'the value expires', async () => {
          const { exists } = await store.get(key('a'), { timeoutMs: CALL_MS })
          return !exists
        })
        const livedMs = clock.nowMs() - beganMs
        expectLived('the value', livedMs, TTL_MS)
      }),
  },
]

/** Calls `act` repeatedly before, during and after an injected fault. */
async function during(
  context: ConformanceContext,
  act: (time: number) => Promise<void>,
): Promise<{ readonly writes: number }> {
  let writes = 0
  const some = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await act(writes++)
  }
  await some(10)
  let isOver = false
  const disturbed = context.disturb!().finally(() => {
    isOver = true
  })
  // The injection may reject while `act` is running. The rejection is rethrown after the loop.
  disturbed.catch(() => undefined)
  while (!isOver) {
    await some(1)
    await context.clock.sleep(5)
  }
  await disturbed
  await some(10)
  return { writes }
}

const put = (
  store: KeyValueStore,
  context: ConformanceContext,
  key: Uint8Array,
  value: string,
  ttlMs?: number,
): Promise<void> =>
  retried(async () => {
    const idempotencyKey = `${context.prefix}${text(key)}=${value}`.slice(-128)
    await store.put(key, utf8(value), {
      idempotencyKey,
      timeoutMs: CALL_MS,
      ...(ttlMs !== undefined && { ttlMs }),
    })
  })

/** Retries after transient errors and unknown outcomes. This is safe because the writes carry idempotency keys. */
async function retried(act: () => Promise<void>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await act()
    } catch (error) {
      const isTransient = error instanceof DureError && (error.retryable || error.outcome === 'unknown')
      if (!isTransient || attempt === 20) throw error
    }
  }
}
