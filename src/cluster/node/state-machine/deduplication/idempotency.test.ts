import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import type { Table } from '../../../storage/table/table.ts'
import type { CommandResult } from '../../../wire/command/command.ts'
import { space, systemRowKey } from '../row.ts'
import { commit, Machine, put, remove } from '../testing/machine.ts'
import { IDEMPOTENCY_RETENTION_MS } from './expiring-records.ts'
import { IdempotencyRecords } from './idempotency.ts'

/** Creates a state machine in which the key `a` exists at version 1. */
function machineOf(protocolVersion: number): Machine {
  const machine = new Machine()
  machine.apply(commit({ operations: [put('a', '0')] }))
  machine.apply({ kind: 'raise-protocol', logTimeMs: 0, version: protocolVersion })
  return machine
}

const write = (value: string, ifVersion: number, logTimeMs = 0) =>
  commit({
    logTimeMs,
    idempotencyKey: 'order-1',
    comparisons: [{ key: utf8('a'), version: versionFromNumber(ifVersion) }],
    operations: [put('a', value)],
  })

test('a key whose request failed is free for another request, until one is committed', () => {
  const machine = machineOf(3)
  const late = write('late', 0)
  expect(machine.apply(late)).toEqual({ kind: 'comparison-failed', found: [1] })
  const made = write('1', 1)
  const first = machine.apply(made)
  expect(first).toMatchObject({ kind: 'committed' })
  machine.apply(commit({ operations: [remove('a')] }))
  machine.flush()
  machine.crash()
  expect(machine.apply(made)).toEqual(first)
  expect(machine.apply(late), 'it would hold now').toEqual({ kind: 'comparison-failed', found: [1] })
  expect(machine.apply(write('2', 0))).toEqual({ kind: 'token-reused' })
  expect(machine.read('a')).toBeUndefined()
})

test('while a member of an older version may be present, the first request keeps the key permanently', () => {
  const machine = machineOf(2)
  machine.apply(write('late', 0))
  expect(machine.apply(write('1', 1))).toEqual({ kind: 'token-reused' })
  machine.apply({ kind: 'raise-protocol', logTimeMs: 0, version: 3 })
  expect(machine.apply(write('late', 0))).toEqual({ kind: 'comparison-failed', found: [1] })
  expect(machine.apply(write('1', 1)), 'kept from before').toEqual({ kind: 'token-reused' })
})

test('records go an hour after they were made, those of refusals too', () => {
  const machine = machineOf(3)
  machine.apply(write('late', 0))
  machine.apply(write('1', 1))
  const kept = (): number => {
    const spaces = [space.idempotency, space.idempotencyExpiry, space.refusal, space.refusalExpiry]
    return machine.rows().filter(([key]) => spaces.includes(Number.parseInt(key.slice(0, 2), 16) as 2)).length
  }
  expect(kept()).toBe(4)
  const logTimeMs = IDEMPOTENCY_RETENTION_MS + 1
  machine.apply(commit({ logTimeMs, idempotencyKey: 'order-2', operations: [put('b', '1')] }))
  expect(kept(), 'that of the last one').toBe(2)
})

test('more than 100,000 requests in an hour find room', () => {
  const young = { key: systemRowKey(space.idempotencyExpiry, 0), value: new Uint8Array(0) }
  const table = { get: () => undefined, scan: () => Array.from({ length: 100_000 }, () => young) }
  const records = new IdempotencyRecords(table as unknown as Table)
  const next = commit({ idempotencyKey: 'one more', operations: [put('a', '1')] })
  records.load(2)
  expect(records.before(next, 0, 2), 'as members of an older version do').toEqual({ kind: 'overloaded' })
  records.load(3)
  expect(records.before(next, 0, 3)).toBeUndefined()
})

const anyWrite = fc.record({ value: fc.constantFrom('x', 'y'), version: fc.nat(6), remove: fc.boolean() })

test('of all requests under one key one happens at most, and each has one answer', async () => {
  await fc.assert(
    fc.property(fc.array(anyWrite, { maxLength: 30 }), (writes) => {
      const machine = machineOf(3)
      const answers = new Map<string, CommandResult>()
      for (const { value, version, remove: removes } of writes) {
        if (removes) machine.apply(commit({ operations: [remove('a')] }))
        const before = machine.machine.get(utf8('a')).version
        const answer = machine.apply(write(value, version))
        const known = answers.get(`${value} ${version}`)
        const isUsed = [...answers.values()].some(({ kind }) => kind === 'committed')
        if (known !== undefined) expect(answer).toEqual(known)
        else if (isUsed) expect(answer).toEqual({ kind: 'token-reused' })
        else expect(answer.kind).toBe(before === version ? 'committed' : 'comparison-failed')
        if (answer.kind !== 'token-reused') answers.set(`${value} ${version}`, answer)
      }
    }),
  )
})
