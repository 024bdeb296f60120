import { expect, test } from 'vitest'
import { limits } from '../../../src/ports/key-value/limits.ts'
import { MINUTE } from '../../support/virtual-dure.ts'
import { releases } from './releases.ts'

/** The claim and the step's row take one comparison each. */
const READS_MAX = limits.commitOperationsMax - 2

test('a transaction that confirms a later step may read as many keys as for the first', async () => {
  const { dure, deploy } = await releases()
  const keys = Array.from({ length: READS_MAX }, (_, i) => `key ${i}`)
  const saga = await deploy(async (steps) => {
    for (const name of ['first', 'second'])
      await steps.step(name, (step) =>
        dure.transact(async (tx) => {
          await tx.get(dure.keyspace('stock'), keys)
          tx.confirm(step)
        }),
      )
    return 'done'
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toBe('done')
})
