import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { leaseId, sessionId } from '../../../foundation/ids.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { CommandResult } from '../../wire/command/command.ts'
import { SKIPPED_ROWS_MAX } from './commit/claim-selection.ts'
import { stateMachineBounds } from './state-machine.ts'
import {
  advance,
  claim,
  commit,
  end,
  grant,
  Machine,
  openSession,
  put,
  remove,
  source,
} from './testing/machine.ts'

const takeTwo = claim({ selections: [{ sources: [source('wait/', 'run/')], limit: 2 }] })
const inSession = { session: sessionId(1), sequence: 1, lowWater: 1 }

const rowsOf = (result: CommandResult): string[] =>
  result.kind === 'claimed'
    ? result.selected.flatMap(({ rows }) => rows.map(({ key, value }) => `${text(key)} ${text(value)}`))
    : [result.kind]

function withThreeJobs(bounds = stateMachineBounds): Machine {
  const machine = new Machine(bounds)
  machine.apply(openSession())
  machine.apply(commit({ operations: ['a', 'b', 'c'].map((id) => put(`wait/${id}`, `job ${id}`)) }))
  return machine
}

test.for([undefined, 0])(
  'a retry gets the same rows from the feed, also after a restart (log kept: %s)',
  (logBytesMax) => {
    const machine = withThreeJobs()
    const claimed = ['wait/a job a', 'wait/b job b']
    expect(rowsOf(machine.apply({ ...takeTwo, ...inSession }))).toEqual(claimed)
    machine.apply(commit({ operations: [remove('run/a')] }))
    machine.flush(logBytesMax)
    machine.crash()
    expect(rowsOf(machine.apply({ ...takeTwo, ...inSession }))).toEqual(claimed)
    expect(machine.read('wait/c')).toBe('job c')
    expect(machine.changes(2)).toEqual([
      '3: 1 delete wait/a, 2 put run/a = w:job a, 3 delete wait/b, 4 put run/b = w:job b',
      '4: 1 delete run/a',
    ])
  },
)

test('a retry moves nothing after the feed has dropped the rows, and reports that the claim was applied', () => {
  const machine = withThreeJobs({
    ...stateMachineBounds,
    feed: { ...stateMachineBounds.feed, entriesMax: 1 },
  })
  machine.apply({ ...takeTwo, ...inSession })
  machine.apply(commit({ operations: [put('other', '1')] }))
  expect(machine.apply({ ...takeTwo, ...inSession })).toMatchObject({ kind: 'claim-applied', version: 3 })
  expect(machine.read('wait/c')).toBe('job c')
})

test('a late duplicate of an empty claim does not move a row that was added since', () => {
  const machine = new Machine()
  machine.apply(openSession())
  machine.apply({ ...takeTwo, ...inSession })
  machine.apply(commit({ operations: [put('wait/a', '1')] }))
  expect(rowsOf(machine.apply({ ...takeTwo, ...inSession }))).toEqual([])
  expect(machine.read('wait/a')).toBe('1')
})

test('a moved row and the row that it replaces lose their lease and time to live', () => {
  const machine = new Machine()
  machine.apply(grant(1_000))
  const leased = { ...put('wait/a', '1'), lease: leaseId(1) }
  const timed = ['wait/b', 'run/a'].map((key) => ({ ...put(key, '2'), ttlMs: 100 }))
  machine.apply(commit({ operations: [leased, ...timed] }))
  machine.apply(takeTwo)
  machine.apply(commit({ operations: [put('wait/a', 'new')] }))
  machine.apply(end(1))
  machine.apply(advance(5_000))
  expect(['run/a', 'run/b', 'wait/a'].map((key) => machine.read(key))).toEqual(['w:1', 'w:2', 'new'])
})

test('one entry skips a bounded number of rows, and then reports that there may be more', () => {
  const machine = new Machine()
  const skipped = Array.from({ length: SKIPPED_ROWS_MAX }, (_, i) => put(`wait/a${i}`, 'taken'))
  machine.apply(commit({ operations: [...skipped, put('wait/b', 'free')] }))
  expect(machine.apply({ ...takeTwo, skipMarker: utf8('taken') })).toMatchObject({
    selected: [{ rows: [], mayHaveMore: true }],
  })
})

test.for([
  ['wait/', '+user\0'],
  ['+keyspace\0a', 'run/'],
  ['wait/', '+'],
] as const)('a claim from %j into %j is refused, because it could write reserved rows', ([prefix, into]) => {
  const result = withThreeJobs().apply(claim({ selections: [{ sources: [source(prefix, into)], limit: 1 }] }))
  expect(result.kind).toBe('elsewhere')
})

test('claims select and move the same rows as the reference model', async () => {
  const anySuffix = fc.constantFrom('', 'a', 'b', 'b\0', 'c', 'x'.repeat(1_022))
  const anyKey = fc.tuple(fc.constantFrom('p/', 'q/'), anySuffix).map((parts) => parts.join(''))
  const anyPut = fc
    .tuple(anyKey, fc.constantFrom('', 'v', 'skip', 'v\nskip'))
    .map(([key, value]) => commit({ operations: [put(key, value)] }))
  const anySelection = (prefix: string, into: string) =>
    fc
      .tuple(anySuffix, fc.option(anySuffix, { nil: undefined }), fc.integer({ min: 1, max: 3 }))
      .map(([from, to, limit]) => ({
        sources: [{ ...source(prefix, into), from: utf8(from), to: to === undefined ? to : utf8(to) }],
        limit,
      }))
  const anyClaim = fc
    .tuple(anySelection('p/', 'longer/'), anySelection('q/', 'r/'), fc.boolean(), fc.boolean(), anyKey)
    .map(([first, second, isJoined, skips, guard]) =>
      claim({
        selections: isJoined
          ? [{ ...first, sources: [...first.sources, ...second.sources] }]
          : [first, second],
        skipMarker: skips ? utf8('skip') : undefined,
        comparisons: [{ key: utf8(guard), version: absent }],
      }),
    )
  const anySteps = fc.array(fc.oneof({ weight: 3, arbitrary: anyPut }, anyClaim), {
    minLength: 10,
    maxLength: 40,
  })
  await fc.assert(
    fc.property(anySteps, (steps) => {
      const [machine, model] = [new Machine(), new ReferenceModel()]
      for (const command of steps) {
        const result = machine.apply(command)
        if (command.kind === 'commit') {
          model.commit({ operations: command.operations as ReturnType<typeof put>[] })
          continue
        }
        const expected = model.claim(command)
        const plain = (value: unknown) =>
          JSON.stringify(value, function (name, part) {
            return this[name] instanceof Uint8Array ? text(this[name]) : part
          })
        expect(result.kind).toBe(expected.committed ? 'claimed' : 'comparison-failed')
        if (result.kind === 'claimed' && expected.committed)
          expect(plain(result.selected)).toBe(plain(expected.selected))
      }
    }),
  )
})
