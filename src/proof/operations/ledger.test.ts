import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import { DureError } from '../../foundation/errors.ts'
import { blockKinds } from './block-kinds.ts'
import { Ledger } from './ledger.ts'

test.for([
  { outageMs: 3_000, isLost: false, verdict: /^intact$/ },
  { outageMs: 0, isLost: true, verdict: /1 of 3 writes are missing .*\(1\)/ },
  { outageMs: 3_000, isLost: true, verdict: /1 of 3 writes are missing .*\(1\)/ },
  { outageMs: 60_000, isLost: false, verdict: /all data is readable/ },
])('a cache after an outage of $outageMs ms, with a lost write: $isLost', ({ outageMs, isLost, verdict }) =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure, store } = start()
    const ledger = new Ledger(blockKinds().find(({ title }) => title === 'cache')!)
    for (let i = 0; i < 3; i++) await ledger.write({ dure, runtime })
    if (isLost) await dure.cache(ledger.kind.name, { ttlMs: 1_000 }).delete('1')
    if (outageMs > 0) {
      const reads = vi
        .spyOn(store, 'getMany')
        .mockRejectedValue(new DureError('timeout', 'no node responded'))
      runtime.timer(outageMs, () => reads.mockRestore())
    }
    const found = await ledger.verify({ dure, runtime }).then(() => 'intact', String)
    expect(found).toMatch(verdict)
  }),
)
