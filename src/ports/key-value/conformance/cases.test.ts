import { describe, expect, it } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import type { ClaimRequest, Selection } from '../claim.ts'
import { claimOptimistically } from '../claim-rows.ts'
import type { Cursor } from '../cursor.ts'
import type { Guarantees } from '../guarantees.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  Stored,
  StoredRow,
  WatchOptions,
} from '../key-value-store.ts'
import type { FencingToken, LeaseOptions } from '../lease.ts'
import { ManualClock } from '../reference/manual-clock.ts'
import type { ReferenceLease } from '../reference/reference-lease.ts'
import { ReferenceModel } from '../reference/reference-model.ts'
import { ReferenceStore } from '../reference/reference-store.ts'
import type { Version } from '../version.ts'
import type { Change, Watch } from '../watch.ts'
import { cases } from './cases.ts'
import { claimCases } from './claim-cases.ts'
import type { ConformanceContext, ObservedOperation } from './conformance-case.ts'
import { runCases } from './run-cases.ts'

/** Creates a context with fresh data, including unrelated keys that sort before and after the case's prefix. */
async function contextOver(
  store: (model: ReferenceModel) => KeyValueStore,
  checkHistory?: ConformanceContext['checkHistory'],
): Promise<ConformanceContext> {
  const time = new ManualClock()
  const model = new ReferenceModel(time)
  const around = new ReferenceStore(model)
  await around.put(utf8('before'), utf8('x'))
  await around.put(utf8('zzz'), utf8('x'))
  return {
    open: async () => store(model),
    prefix: 'case/',
    clock: { nowMs: () => time.nowMs(), sleep: (ms) => time.advance(ms) },
    abandon: async (held) => (held as ReferenceStore).abandon(),
    // The reference store cannot fail, so the injected fault only advances time.
    disturb: () => time.advance(3_000),
    checkHistory,
  }
}

describe('the reference model', () => {
  it.each(cases.map((each) => [each.name, each] as const))('%s', async (_, { run }) => {
    const histories: (readonly ObservedOperation[])[] = []
    const context = await contextOver(
      (model) => new ReferenceStore(model),
      (history) => histories.push(history),
    )
    await run(context)
    for (const history of histories)
      expect(new Set(history.map(({ outcome }) => outcome)).size).toBeGreaterThan(1)
  })

  it('has cases with different names', () => {
    expect(new Set(cases.map(({ name }) => name)).size).toBe(cases.length)
  })
})

describe.each([
  ['claim', { claim: undefined }],
  ['claim and getMany', { claim: undefined, getMany: undefined }],
])('a store without %s', (_, missing) => {
  it.each(claimCases.map((each) => [each.name, each] as const))('%s', async (_, { run }) => {
    await run(await contextOver((model) => Object.assign(new ReferenceStore(model), missing as object)))
  })
})

/** This store and the following ones each have one deliberate bug, which a conformance case must detect. */
class StaleReads extends ReferenceStore {
  readonly #seen = new Map<string, Stored>()
  override async get(key: Uint8Array): Promise<Stored> {
    const stored = this.#seen.get(key.join()) ?? (await super.get(key))
    this.#seen.set(key.join(), stored)
    return stored
  }
}
class ForgetsIfVersion extends ReferenceStore {
  override async put(key: Uint8Array, value: Uint8Array) {
    return super.put(key, value)
  }
}
class HalfCommits extends ReferenceStore {
  override async commit(...[transaction, options]: Parameters<ReferenceStore['commit']>) {
    const result = await super.commit(transaction, options)
    if (!result.committed && transaction.operations[0] !== undefined) {
      await super.commit({ operations: [transaction.operations[0]] })
    }
    return result
  }
}
class CountsRowsOnly extends ReferenceStore {
  override async commit(...[transaction, options]: Parameters<ReferenceStore['commit']>) {
    const { ranges = [], ...rest } = transaction
    for (const { from, to, rows } of ranges) {
      const found: StoredRow[] = []
      for await (const row of super.range({ from, to })) found.push(row)
      if (found.length !== rows.length) return { committed: false, found: [] } as const
    }
    return super.commit(rest, options)
  }
}
class ForgetsIdempotency extends ReferenceStore {
  override async put(...[key, value, options]: Parameters<ReferenceStore['put']>) {
    const { idempotencyKey: _, ...rest } = options ?? {}
    return super.put(key, value, rest)
  }
}
class MixesPages extends ReferenceStore {
  override async *range(...[range, options]: Parameters<ReferenceStore['range']>) {
    let { from } = range
    for (;;) {
      const page: StoredRow[] = []
      for await (const row of super.range({ ...range, from }, { ...options, limit: 1 })) page.push(row)
      if (page[0] === undefined) return
      yield page[0]
      from = Uint8Array.of(...page[0].key, 0)
    }
  }
}
class SortsAsText extends ReferenceStore {
  override async *range(...[range, options]: Parameters<ReferenceStore['range']>) {
    const rows: StoredRow[] = []
    for await (const row of super.range(range, options)) rows.push(row)
    yield* rows.sort((left, right) => (left.key.join() < right.key.join() ? -1 : 1))
  }
}
class SameVersions extends ReferenceStore {
  override async put(...arguments_: Parameters<ReferenceStore['put']>) {
    await super.put(...arguments_)
    return { version: 1 as Version }
  }
}
class ExistedAlways extends ReferenceStore {
  override async delete(...arguments_: Parameters<ReferenceStore['delete']>) {
    await super.delete(...arguments_)
    return { existed: true }
  }
}
class ServesWhenClosed extends ReferenceStore {
  override async close() {}
}
class IgnoresSignals extends ReferenceStore {
  override async put(key: Uint8Array, value: Uint8Array) {
    return super.put(key, value, { timeoutMs: 5_000 })
  }
}

class LosesDeletions extends ReferenceStore {
  override watch(...arguments_: Parameters<ReferenceStore['watch']>) {
    return changing(super.watch(...arguments_), (change) => (change.kind === 'delete' ? [] : [change]))
  }
}
class RepeatsChanges extends ReferenceStore {
  override watch(...arguments_: Parameters<ReferenceStore['watch']>) {
    return changing(super.watch(...arguments_), (change) => [change, change])
  }
}
class WatchesFromNow extends ReferenceStore {
  override watch(range: KeyRange, { from: _, ...options }: WatchOptions = {}) {
    return super.watch(range, options)
  }
}
class CursorsBehind extends ReferenceStore {
  #last: Cursor | undefined
  override async cursor(options?: CallOptions) {
    const next = await super.cursor(options)
    const last = this.#last ?? next
    this.#last = next
    return last
  }
}
class WatchesAllKeys extends ReferenceStore {
  override watch(_: KeyRange, options?: WatchOptions) {
    return super.watch({ from: new Uint8Array() }, options)
  }
}
class ForgetsTimeToLive extends ReferenceStore {
  override async put(...[key, value, options]: Parameters<ReferenceStore['put']>) {
    const { ttlMs: _, ...rest } = options ?? {}
    return super.put(key, value, rest)
  }
}
class ExpiresEarly extends ReferenceStore {
  override async put(...[key, value, options = {}]: Parameters<ReferenceStore['put']>) {
    const { ttlMs } = options
    return super.put(key, value, { ...options, ...(ttlMs !== undefined && { ttlMs: ttlMs / 2 }) })
  }
}
class NeverKeepsAlive extends ReferenceStore {
  override async lease(options: LeaseOptions) {
    const lease = await super.lease(options)
    ;(lease as ReferenceLease).abandon()
    return lease
  }
}
class LeavesKeysBehind extends ReferenceStore {
  override async put(...[key, value, options]: Parameters<ReferenceStore['put']>) {
    const { lease: _, ...rest } = options ?? {}
    return super.put(key, value, rest)
  }
}
class SameTokens extends ReferenceStore {
  override async lease(options: LeaseOptions) {
    return Object.assign(await super.lease(options), { token: 1 as FencingToken })
  }
}
class KeepsForTheDead extends ReferenceStore {
  override abandon() {}
}

const changesClaims = (change: (request: ClaimRequest) => ClaimRequest) =>
  class extends ReferenceStore {
    override claim(request: ClaimRequest, options?: CallOptions) {
      return super.claim(change(request), options)
    }
  }
const changesSelections = (change: (selection: Selection) => Selection) =>
  changesClaims((request) => ({ ...request, selections: request.selections.map(change) }))
class ClaimsTwice extends ReferenceStore {
  override async claim(request: ClaimRequest) {
    await super.claim(request)
    return super.claim(request)
  }
}
class ClaimsWithoutComparing extends ReferenceStore {
  override claim(request: ClaimRequest) {
    const commit: KeyValueStore['commit'] = ({ operations }) => this.commit({ operations })
    return claimOptimistically({ range: this.range.bind(this), commit }, request)
  }
}
class HidesRemainingRows extends ReferenceStore {
  override async claim(request: ClaimRequest) {
    const result = await super.claim(request)
    if (!result.committed) return result
    return { ...result, selected: result.selected.map(({ rows }) => ({ rows, mayHaveMore: false })) }
  }
}
class TruncatesTooMuch extends ReferenceStore {
  override range(...[range, options]: Parameters<ReferenceStore['range']>) {
    return super.range(range, options?.valueBytesMax === 3 ? { ...options, valueBytesMax: 2 } : options)
  }
}

function changing(watch: Watch, change: (change: Change) => readonly Change[]): Watch {
  async function* changed() {
    for await (const each of watch) yield* change(each)
  }
  return new Proxy(watch, {
    get: (target, name) => {
      if (name === Symbol.asyncIterator) return changed
      const member = Reflect.get(target, name, target)
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
}

const CLAIM_ORDER = 'a claim takes its sources in order, each in key order and within its bounds'
const faulty: readonly [string, new (model: ReferenceModel) => KeyValueStore, string][] = [
  [
    'claims from its sources in reverse',
    changesSelections((each) => ({ ...each, sources: each.sources.toReversed() })),
    CLAIM_ORDER,
  ],
  ['claims one row too many', changesSelections((each) => ({ ...each, limit: each.limit + 1 })), CLAIM_ORDER],
  ['says that no rows are left to claim', HidesRemainingRows, CLAIM_ORDER],
  [
    'ignores skipMarker',
    changesClaims((request) => ({ ...request, skipMarker: undefined })),
    'a claim skips rows that have the marker in their first line',
  ],
  [
    'ignores the comparisons of a claim',
    changesClaims((request) => ({ ...request, comparisons: [] })),
    'a claim moves nothing if a comparison fails, and checks comparisons even if there are no rows',
  ],
  [
    'drops the label of a claim',
    changesClaims((request) => ({ ...request, label: utf8('') })),
    'a claim returns the first row, and moves it with its label to a new version',
  ],
  [
    'gives a row to two claims',
    ClaimsWithoutComparing,
    'concurrent claims get different rows, in key order, and leave none behind',
  ],
  [
    'applies a resent claim again',
    ClaimsTwice,
    'a claim is applied at most once and reports a true outcome, despite a fault',
  ],
  [
    'truncates values too much',
    TruncatesTooMuch,
    'a range with valueBytesMax returns every key and version, and at least that many bytes of each value',
  ],
  ['reads an old value', StaleReads, 'ifVersion absent means that the key must not exist'],
  ['forgets ifVersion', ForgetsIfVersion, 'a put with ifVersion applies only at that version'],
  ['forgets ifVersion', ForgetsIfVersion, 'concurrent increments by compare-and-set lose nothing'],
  [
    'only counts the rows of a compared range',
    CountsRowsOnly,
    'a commit on a range in which a row was rewritten with the same value changes nothing',
  ],
  [
    'applies half of a refused commit',
    HalfCommits,
    'a commit with a failed comparison changes nothing and returns the current versions',
  ],
  [
    'applies a retry again',
    ForgetsIdempotency,
    'a retry with the same idempotency key applies once and returns the same result',
  ],
  [
    'reads each page from a new snapshot',
    MixesPages,
    'the pages of a range come from one snapshot during concurrent writes',
  ],
  ['sorts keys as text', SortsAsText, 'a range returns rows in byte order, with values and versions'],
  [
    'gives the same version twice',
    SameVersions,
    'versions of a key increase with every write, even across a delete',
  ],
  [
    'says that there was a key',
    ExistedAlways,
    'a deleted key is absent, and delete reports whether it existed',
  ],
  ['answers after its close', ServesWhenClosed, 'a closed store refuses every call, and may be closed again'],
  ['does not look at signals', IgnoresSignals, 'a call with an already aborted signal does nothing'],
  [
    'loses deletions',
    LosesDeletions,
    'a watch sees what is written after it is ready, in order, with values and versions',
  ],
  [
    'delivers changes twice',
    RepeatsChanges,
    'watchers see the same changes in the same order while clients write, even if they keep reconnecting',
  ],
  [
    'watches from now whatever the cursor',
    WatchesFromNow,
    'a watch from a cursor sees everything after it and nothing before',
  ],
  ['gives old cursors', CursorsBehind, 'a cursor follows the writes acknowledged to another client'],
  ['watches all keys', WatchesAllKeys, 'a watch sees the keys of its range and no others'],
  [
    'forgets times to live',
    ForgetsTimeToLive,
    'a value expires after its time to live, not before, and its key is then absent',
  ],
  [
    'expires values early',
    ExpiresEarly,
    'a value expires after its time to live, not before, and its key is then absent',
  ],
  ['keeps no lease alive', NeverKeepsAlive, 'a lease that is held outlives its time to live'],
  [
    'leaves the keys of a lease behind',
    LeavesKeysBehind,
    'the keys of a lease exist while it is held, and are deleted on release',
  ],
  ['gives the same token twice', SameTokens, 'fencing tokens increase with every grant, across clients'],
  [
    'keeps renewing the leases of a crashed client',
    KeepsForTheDead,
    'the keys of a dead holder expire after the time to live, not before',
  ],
]

describe('the cases', () => {
  it.each(faulty)('detect a store that %s', async (_, Store, name) => {
    const found = cases.find((each) => each.name === name)
    expect(found).toBeDefined()
    const context = await contextOver((model) => new Store(model))
    await expect(found!.run(context)).rejects.toThrow()
  })
})

describe('a run of the cases', () => {
  const named = (name: string, run: (context: ConformanceContext) => Promise<void>) =>
    ({ name, guarantee: 'a guarantee', run }) as const

  it('reports each verdict and its reason, in the order of the cases', async () => {
    const context = await contextOver((model) => new ReferenceStore(model))
    const results = await runCases(
      [
        named('waits', () => context.clock.sleep(500)),
        named('throws', async () => {
          throw new Error('found 2')
        }),
        { ...named('needs', async () => {}), needs: ['faults'] },
        named('hangs', () => new Promise(() => {})),
      ],
      { ...context, disturb: undefined },
      { caseTimeoutMs: 5_000 },
    )
    expect(results.map(({ name, verdict, reason }) => [name, verdict, reason])).toEqual([
      ['waits', 'ok', undefined],
      ['throws', 'failed', 'found 2'],
      ['needs', 'skipped', 'this environment cannot inject faults'],
      ['hangs', 'failed', 'the case timed out after 5000 ms'],
    ])
  })

  it('skips what the engine does not promise', async () => {
    const weak = new ReferenceStore(new ReferenceModel()).guarantees
    class Weak extends ReferenceStore {
      override readonly guarantees: Guarantees = { ...weak, watch: false, leases: false }
    }
    const context = await contextOver((model) => new Weak(model))
    const results = await runCases(cases, context)
    expect(results.filter(({ verdict }) => verdict === 'failed')).toEqual([])
    const skipped = results.filter(({ verdict }) => verdict === 'skipped').map(({ name }) => name)
    expect(skipped).toContain('an invalid cursor is refused')
    expect(skipped).toContain('fencing tokens increase with every grant, across clients')
    expect(skipped).not.toContain('concurrent increments by compare-and-set lose nothing')
  })
})
