import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { JobCompleter } from './job-completer.ts'

test('two pending outcomes of one job are stored in separate commits', () =>
  inVirtualTime(async ({ start, runtime, soon }) => {
    const { store } = start()
    const lease = await store.lease({ ttlMs: 10_000 })
    const completer = new JobCompleter({ store, runtime: { ...runtime, soon } }, { where: 'queue mails' })
    const { version } = await store.put(utf8('first attempt'), utf8(''))
    const write = (name: string, operations: readonly Operation[]) =>
      completer.write({ claimed: { key: utf8(name), version }, lease, operations })
    const moved: Operation = { kind: 'put', key: utf8('second attempt'), value: utf8('') }
    await Promise.all([
      write('another job', []),
      write('first attempt', [{ kind: 'delete', key: utf8('first attempt') }, moved]),
      write('second attempt', [{ kind: 'delete', key: utf8('second attempt') }]),
    ])
    expect([
      (await store.get(utf8('first attempt'))).exists,
      (await store.get(utf8('second attempt'))).exists,
    ]).toEqual([false, true])
    await lease.release()
  }))
