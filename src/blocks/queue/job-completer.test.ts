import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { Endings } from './job-completer.ts'

test('endings of one job are written one after the other, when the first had no answer for a while', async () => {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const lease = await store.lease({ ttlMs: 10_000 })
  const endings = new Endings({ store, runtime: nodeTime }, { where: 'queue mails' })
  const { version } = await store.put(utf8('first try'), utf8(''))
  const write = (name: string, operations: readonly Operation[]) =>
    endings.write({ held: { key: utf8(name), version }, lease, operations })
  const moved: Operation = { kind: 'put', key: utf8('second try'), value: utf8('') }
  await Promise.all([
    write('another job', []),
    write('first try', [{ kind: 'delete', key: utf8('first try') }, moved]),
    write('second try', [{ kind: 'delete', key: utf8('second try') }]),
  ])
  expect([(await store.get(utf8('first try'))).exists, (await store.get(utf8('second try'))).exists]).toEqual(
    [false, true],
  )
  await lease.release()
})
