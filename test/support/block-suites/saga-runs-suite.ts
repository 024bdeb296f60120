import { expect, test } from 'vitest'
import { recentFailures } from '../../../src/blocks/saga/inspect.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Dure, ListSagasOptions, Saga } from '../../../src/entries/index.ts'
import type { TestDure } from '../../../src/entries/testing.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { eventually, waitMs } from '../waiting.ts'

/** The keys of all rows of blocks that contain the marker. */
export async function rowsWith({ store }: Dure, marker: string): Promise<string[]> {
  const rows = await Array.fromAsync(store.range(prefixRange(utf8('+'))))
  return rows
    .filter(({ key, value }) => Buffer.concat([key, value]).includes(marker))
    .map(({ key }) => Buffer.from(key).toString())
}

export const idsOf = async (saga: Pick<Saga, 'list'>, options: ListSagasOptions): Promise<string[]> =>
  (await Array.fromAsync(saga.list(options))).map(({ id }) => id)

/** A saga with a child, which has one job that succeeds and one that is dead-lettered. `again` adds a generation. */
export async function documentPipeline(dure: Dure) {
  const queue = dure.queue<string, string>('doc-chunks')
  const child = dure.saga(
    'doc-child',
    async (steps, text: string) => {
      await steps.jobs('embed', queue, [text, `bad ${text}`], { allSettled: true })
      return text
    },
    { key: (text) => `child ${text}` },
  )
  const parent = dure.saga(
    'doc-parent',
    async (steps, { text, end }: { text: string; end?: 'again' | 'wait' }) => {
      await steps.call('child', child, text)
      if (end === undefined) return text
      if (end === 'wait') return steps.receive('go')
      await steps.jobs('more', queue, [text])
      return steps.continueAsNew({ text })
    },
  )
  const workers = new AsyncDisposableStack()
  workers.use(await parent.work())
  workers.use(await child.work())
  workers.use(
    await queue.work(({ data }) => (data.startsWith('bad') ? Promise.reject(new Error(data)) : data), {
      attempts: 1,
    }),
  )
  return { queue, child, parent, [Symbol.asyncDispose]: () => workers.disposeAsync() }
}

/** Finding and deleting runs and jobs, on every engine. */
export function sagaRunsSuite(clients: () => readonly [Dure, Dure]): void {
  test('runs are listed by key and state, newest first', async () => {
    const [dure] = clients()
    const saga = dure.saga(
      'listed',
      async (steps) => {
        if (await steps.receive('fails')) throw new Error('bug')
      },
      undoAlways,
    )
    await using _worker = await saga.work()
    for (const id of 'abcde') await saga.start(null, { id, key: id === 'c' ? 'other' : 'acme' })
    for (const id of 'bcda') {
      await (id === 'd' ? saga.get(id).cancel('no') : saga.get(id).send('fails', id !== 'c'))
      await Promise.allSettled([saga.get(id).result({ waitMs })])
    }
    const newestFirst = true
    expect(await idsOf(saga, { newestFirst })).toEqual([...'edcba'])
    expect(await idsOf(saga, { newestFirst, key: 'acme', state: 'undone' })).toEqual([...'dba'])
    expect(await idsOf(saga, { key: 'acme', after: 'a' })).toEqual([...'bde'])
    const page = await Array.fromAsync(saga.list({ newestFirst, limit: 2 }))
    expect(page.map(({ isCancelled }) => isCancelled)).toEqual([undefined, true])
    expect(await idsOf(saga, { newestFirst, after: page[1]!.cursor })).toEqual([...'cba'])
    await expect(idsOf(saga, { newestFirst, after: 'd' })).rejects.toThrow('pass the cursor')
    const failed = await recentFailures(saga[internal].context, saga.name, { sinceMs: 0, limit: 9 })
    expect(failed.map(({ id }) => id).sort()).toEqual([...'ab'])
    expect(failed[0]!.endedAtMs).toBeGreaterThanOrEqual(failed[1]!.endedAtMs!)
  })

  test('a run shows its results and links, and a purge leaves nothing of its tree once it has ended', async () => {
    const [dure, other] = clients()
    await using app = await documentPipeline(dure)
    const { parent, child } = app
    const key = 'SECRET'
    await (await parent.start({ text: 'public' }, { id: 'p', key: 'public' })).result({ waitMs })
    await (await parent.start({ text: key, end: 'again' }, { id: 'SECRET-1', key })).result({ waitMs })
    const open = await parent.start({ text: key, end: 'wait' }, { id: 'SECRET-2', key })
    await child.get('SECRET-2/child').result({ waitMs })

    const codeless = other.saga(parent.name, () => {})
    expect(await codeless.purge({ key })).toMatchObject({ runs: 3, jobs: 5, kept: [{ id: open.id }] })
    expect((await child.purge({ key: 'child SECRET' })).kept).toEqual([
      { id: 'SECRET-2/child', state: 'done', reason: 'the saga doc-parent/SECRET-2 still needs it' },
    ])
    await open.send('go', key)
    await open.result({ waitMs })
    await eventually(() => codeless.purge({ key })).toMatchObject({ kept: [] })
    expect(await rowsWith(dure, key)).toEqual([])

    expect(await parent.get('p').state({ results: true })).toMatchObject({
      input: { text: 'public' },
      result: 'public',
      steps: [{ result: 'public', child: { saga: child.name, id: 'p/child' } }],
    })
    expect((await parent.get('p').state())!.steps[0]).not.toHaveProperty('result')
    const state = (await child.get('p/child').state({ results: true }))!
    const { jobs, result } = state.steps[0]!
    expect(state.parent).toEqual({ saga: parent.name, id: 'p', step: 'child' })
    expect(result).toMatchObject([{ value: 'public' }, { status: 'rejected' }])
    expect(jobs!.failedIds).toEqual([`${jobs!.idPrefix}1`])
  })

  test('erase ends the waiting runs and the running jobs of a key, from a process without their code', async () => {
    const [dure, other] = clients()
    await using app = await documentPipeline(dure)
    const key = 'ERASED'
    await app.parent.start({ text: key, end: 'wait' }, { id: 'ERASED-1', key })
    await app.child.get('ERASED-1/child').result({ waitMs })
    const queue = dure.queue<string>('erased')
    const started = Promise.withResolvers<void>()
    await using _worker = await queue.work(({ signal }) => {
      started.resolve()
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve()))
    })
    await queue.add(key, { key })
    await queue.schedules.put(key, { everyMs: 3_600_000 }, key, { key })
    await started.promise
    // A worker watches for cancellations only once a job has run for a while.
    await (dure as Partial<TestDure>).advance?.(1_000)
    expect(await other.erase({ key, waitMs })).toMatchObject({ runs: 2, schedules: 1 })
    // The workers of the other process may store their statistics at any time. Those expire within an hour.
    expect((await rowsWith(dure, key)).filter((row) => !row.includes('\0activity\0'))).toEqual([])
  })

  test('queue.purge deletes the ended jobs of a key, and not a later job with the same id', async () => {
    const [dure] = clients()
    const queue = dure.queue<string, string>('purged')
    const key = 'PRIVATE'
    const jobs = [
      await queue.add(key, { key, idempotencyKey: key }),
      await queue.add(key, { key }),
      await queue.add(`bad ${key}`, { key, debounce: { key, delayMs: 0 } }),
      await queue.add('bad public', { key: 'public' }),
    ]
    const worker = await queue.work(
      async (job) => {
        await job.report(job.data)
        if (job.data.startsWith('bad')) throw new Error(job.data)
        return job.data
      },
      { attempts: 1 },
    )
    await Promise.allSettled(jobs.map(({ id }) => queue.get(id).result({ waitMs })))
    await worker.close()
    await queue.add(key, { key, idempotencyKey: 'reused' })
    await queue.get('reused').cancel()
    await queue.add('public', { idempotencyKey: 'reused' })
    const { id } = await queue.add(key, { key })
    for (const options of [undefined, {}, { key: '' }, { key, state: 'done' }])
      await expect(queue.purge(options as never)).rejects.toMatchObject({ code: 'invalid' })

    expect(await queue.purge({ key })).toEqual({ jobs: 4, kept: [{ id, state: 'waiting' }] })
    await queue.get(id).cancel()
    expect(await queue.purge({ key })).toEqual({ jobs: 1, kept: [] })
    expect(await rowsWith(dure, key)).toEqual([])
    expect(await queue.get('reused').state()).toMatchObject({ state: 'waiting' })
    expect(await queue.count()).toMatchObject({ failed: 1 })
  })
}
