import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { partRange } from '../../../src/blocks/queue/job-rows.ts'
import { isPage, nameOf, unpackPage } from '../../../src/blocks/queue/pages/read-pages.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import { Guarantee, Violation } from '../../support/guarantee.ts'
import { DAY_MS, variant } from '../harness/draw.ts'
import type { World } from '../harness/world.ts'
import { type Operation, operation, setup, threeKeys } from './generator.ts'

const FINDS_PAGED = new Guarantee(
  'jobs',
  'a job that shares its row is listed once, in order, and found by its id',
)

/** Bursts of instant jobs on workers with many slots, so that they end together. */
export const burstsSetup: typeof setup = fc.tuple(setup, fc.boolean()).map(([drawn, hasKeys]) => ({
  usual: { options: {}, uniqueKey: undefined, debounce: undefined, behaviour: {} },
  queue: { key: hasKeys ? threeKeys : undefined, keepMs: 30 * DAY_MS },
  perKey: {},
  work: { ...drawn.work, concurrency: 12, perSecond: undefined },
  batch: drawn.batch,
  quota: undefined,
}))

export const burstsOperation: fc.Arbitrary<Operation> = fc.oneof(
  {
    weight: 12,
    arbitrary: operation.map((drawn) =>
      drawn.kind === 'add' && drawn.own === undefined ? { ...drawn, count: drawn.count + 7 } : drawn,
    ),
  },
  variant(1, 'clear', {}),
)

/**
 * Compares the outcomes in pages with what the public API shows, unless `checked` has the versions of all pages.
 * On real time, they could expire meanwhile.
 */
export async function checkPagedJobs(
  world: World,
  queue: Queue<number, string>,
  checked: Set<number>,
): Promise<void> {
  if (!world.environment.isVirtual) return
  const rows = await Array.fromAsync(world.observer.store.range(partRange(queue.name, 'end')))
  const pages = rows.filter(({ key }) => isPage(key))
  if (pages.every(({ version }) => checked.has(version))) return
  for (const { version } of pages) checked.add(version)
  const ids = pages.flatMap((page) => unpackPage(queue.name, page).map(({ key }) => nameOf(key))).sort()
  FINDS_PAGED.applied()
  const listed = (await Array.fromAsync(queue.list())).filter(({ id }) => ids.includes(id))
  const listedIds = listed.map(({ id }) => id)
  if (!isDeepStrictEqual(listedIds, ids)) throw new Violation(FINDS_PAGED, `${listedIds} instead of ${ids}`)
  for (const { cursor: _, ...job } of listed) {
    const state = await queue.get(job.id).state()
    if (!isDeepStrictEqual(state, job)) throw new Violation(FINDS_PAGED, JSON.stringify({ job, state }))
  }
}
