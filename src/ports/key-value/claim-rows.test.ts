import { expect, test, vi } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { ClaimRequest, ClaimResult, ClaimSource } from './claim.ts'
import { type ClaimRuntime, claimOptimistically, hasMarker } from './claim-rows.ts'
import { ReferenceModel } from './reference/reference-model.ts'
import { ReferenceStore } from './reference/reference-store.ts'
import { validateClaim } from './validation.ts'
import { absent } from './version.ts'

const source = (prefix: string, into = `run-${prefix}`, from = '', to?: string): ClaimSource => ({
  prefix: utf8(prefix),
  into: utf8(into),
  from: utf8(from),
  to: to === undefined ? undefined : utf8(to),
})
const requestOf = (limit: number, ...sources: ClaimSource[]): ClaimRequest => ({
  selections: [{ sources, limit }],
  label: utf8(''),
})
const keysOf = (result: ClaimResult): string[][] =>
  result.committed ? result.selected.map(({ rows }) => rows.map(({ key }) => text(key))) : []

/** A store with 100 rows under each prefix. `beforeCommit` runs before each of its commits. */
function storeWith(prefixes: readonly string[], beforeCommit?: (model: ReferenceModel) => void) {
  const model = new ReferenceModel()
  const keys = prefixes.flatMap((prefix) => Array.from({ length: 100 }, (_, i) => `${prefix}${100 + i}`))
  model.commit({ operations: keys.map((key) => ({ kind: 'put', key: utf8(key), value: utf8('old') })) })
  const store = new ReferenceStore(model)
  const commit = store.commit.bind(store)
  const commits = vi.spyOn(store, 'commit').mockImplementation((...given) => {
    beforeCommit?.(model)
    return commit(...given)
  })
  return { store, commits, ranges: vi.spyOn(store, 'range') }
}

/** A runtime whose timers fire at once and advance its clock. */
function instantRuntime(): ClaimRuntime {
  let nowMs = 0
  return {
    clock: { monotonicMs: () => nowMs },
    random: { next: () => 0.5 },
    timer(delayMs, fire) {
      nowMs += delayMs
      queueMicrotask(fire)
      return { cancel: () => {} }
    },
  }
}

test('a marker is searched only in the value, not in the buffer around it', () => {
  const buffer = utf8('by,first,by')
  expect(hasMarker(buffer.subarray(2, 10), utf8('by'))).toBe(false)
  expect(hasMarker(buffer.subarray(2), utf8('by'))).toBe(true)
})

test('an empty claim does not commit', async () => {
  const { store, commits } = storeWith([])
  const comparisons = [{ key: utf8('halt'), version: absent }]
  expect(keysOf(await claimOptimistically(store, { ...requestOf(5, source('a/')), comparisons }))).toEqual([
    [],
  ])
  expect(commits).not.toHaveBeenCalled()
})

test('after a conflict, the remaining rows are committed without another read', async () => {
  const { store, ranges } = storeWith(['a/'], (model) =>
    model.commit({ operations: [{ kind: 'delete', key: utf8('a/100') }] }),
  )
  expect(keysOf(await claimOptimistically(store, requestOf(3, source('a/'))))).toEqual([['a/101', 'a/102']])
  expect(ranges).toHaveBeenCalledTimes(1)
})

test('a row that was rewritten is read again, and keeps its place', async () => {
  const { store } = storeWith(['a/'], (model) =>
    model.commit({
      operations: [{ kind: 'put', key: utf8('a/100'), value: utf8('new') }],
      idempotencyKey: 'once',
    }),
  )
  await claimOptimistically(store, requestOf(2, source('a/')))
  expect(text((await store.get(utf8('run-a/100'))).value!)).toBe('new')
})

test('a backlog in one selection does not starve the next', async () => {
  const { store } = storeWith(['a/', 'b/'])
  const selections = ['a/', 'b/'].map((prefix) => ({ sources: [source(prefix)], limit: 100 }))
  const result = await claimOptimistically(store, { selections, label: utf8('') })
  expect(keysOf(result).map(({ length }) => length)).toEqual([32, 31])
})

test('a claim that always loses ends at its deadline, or when its signal aborts', async () => {
  const request = requestOf(1, source('a/'))
  const { store } = storeWith(['a/'], (model) => model.claim(request))
  const runtime = instantRuntime()
  await expect(claimOptimistically(store, request, { timeoutMs: 100 }, runtime)).rejects.toMatchObject({
    code: 'timeout',
    outcome: 'failed',
  })
  expect(runtime.clock.monotonicMs()).toBe(100)
  const controller = new AbortController()
  const timer = () => {
    queueMicrotask(() => controller.abort())
    return { cancel: () => {} }
  }
  await expect(claimOptimistically(store, request, controller, { ...runtime, timer })).rejects.toMatchObject({
    code: 'aborted',
    outcome: 'failed',
  })
})

test.each<[string, object]>([
  ['the limit of a selection is 0', requestOf(0, source('a/'))],
  [
    'sources 1 and 2 of the claim overlap',
    requestOf(1, source('a/', 'x/', '', '5'), source('a/', 'x/', '4')),
  ],
  ['one begins with the other', requestOf(1, source('a/', 'x/'), source('a/b/', 'y/'))],
  ['two rows to the same key', requestOf(1, source('a/', 'x/'), source('b/', 'x/'))],
  ['"into" of source 1 and "prefix" of source 2', requestOf(1, source('a/', 'b/'), source('b/', 'c/'))],
  ['skipMarker is empty', { ...requestOf(1), skipMarker: utf8('') }],
  ['comparisons is undefined', { ...requestOf(1), comparisons: undefined }],
  ['the label is "me"', { ...requestOf(1), label: 'me' }],
])('validation reports that %s', (says, request) => {
  expect(() => validateClaim(request as ClaimRequest, undefined)).toThrow(says)
})
