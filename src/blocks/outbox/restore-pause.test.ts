import { expect, test, vi } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { outboxPauseKey } from '../../ports/key-value/restore-markers.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

test('the relay of a restored store publishes nothing until it is resumed, and reports the pause', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    await start().dure.store.put(outboxPauseKey, utf8('null'))
    const events = Object.assign(new ReferenceEventLog(), { [Symbol.asyncDispose]: async () => {} })
    const append = vi.spyOn(events, 'append')
    const { dure } = start({ events })
    const orders = dure.topic<number>('orders')
    await dure.transact((tx) => tx.publish(orders, 1))
    await sleep(30_000)
    expect(append).not.toHaveBeenCalled()
    expect(JSON.stringify(await dure.health())).toContain('dure outbox resume')

    await dure.store.delete(outboxPauseKey)
    await eventually(async () => append.mock.calls.length, 1)
    expect(JSON.stringify(await dure.health())).not.toContain('dure outbox resume')
    await dure.close()
  }))
