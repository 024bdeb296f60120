import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { EXPIRY_VERSION } from '../../../wire/protocol-version.ts'
import { stateMachineBounds } from '../state-machine.ts'
import { advance, commit, Machine, put } from '../testing/machine.ts'

const records = ['+once\0a', '+queue\0mail\0end\0a', '+index\0users\0once\0a', 'dure-holds\0a']
const values = ['sessions\0a', '+queue\0end\0gate\0', '+cache\0pages\0value\0a']
const anyStep = fc.record({
  key: fc.constantFrom(...records, ...values),
  ttlMs: fc.integer({ min: 1, max: 20 }).map((seconds) => seconds * 1_000),
  passedMs: fc.nat(8).map((seconds) => seconds * 1_000),
  isClosed: fc.boolean(),
  reloads: fc.boolean(),
})

test('values age in all time, and records only while the directory is open', () =>
  fc.assert(
    fc.property(fc.array(anyStep, { minLength: 20 }), (steps) => {
      const node = new Machine({ ...stateMachineBounds, hasClosedTime: true })
      node.apply({ kind: 'raise-protocol', logTimeMs: 0, version: EXPIRY_VERSION })
      const model = new Map<string, number>()
      for (const { key, ttlMs, passedMs, isClosed, reloads } of steps) {
        node.apply(commit({ operations: [{ ...put(key, 'x'), ttlMs }] }))
        model.set(key, ttlMs)
        if (isClosed) node.machine.skip(node.position)
        if (reloads) {
          node.flush()
          node.crash()
        }
        node.apply(advance(node.machine.logTimeMs + passedMs))
        for (const [each, beforeMs] of model) {
          const leftMs = isClosed && records.includes(each) ? beforeMs : beforeMs - passedMs
          model.set(each, leftMs)
          expect(node.read(each), each).toBe(leftMs < 0 ? undefined : 'x')
        }
      }
    }),
  ))
