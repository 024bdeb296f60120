import { isDeepStrictEqual } from 'node:util'
import type { Dure } from '../../../src/app/dure.ts'
import { SAGA_STATES } from '../../../src/blocks/saga/inspect.ts'
import { withoutUndefined } from '../../../src/foundation/without-undefined.ts'
import { Guarantee, Violation } from '../../support/guarantee.ts'
import { never } from '../harness/handler.ts'

const LISTS_MATCHING_RUNS = new Guarantee('sagas', 'the index lists exactly the matching runs, newest first')
const PURGES_OWN_RUNS = new Guarantee('sagas', 'a purge deletes or reports each run of its key, and no other')

/** Compares the index with a scan. Nothing may write meanwhile. */
export async function checkLists(dure: Dure, name: string): Promise<void> {
  const saga = dure.saga(name, never)
  const all = (await Array.fromAsync(saga.list()))
    .sort((left, right) => left.startedAtMs - right.startedAtMs)
    .reverse()
  for (const key of new Set([undefined, ...all.map((run) => run.key)])) {
    for (const state of [undefined, ...SAGA_STATES]) {
      const expected = all.filter((run) => (key ?? run.key) === run.key && (state ?? run.state) === run.state)
      if (expected.length === 0) continue
      LISTS_MATCHING_RUNS.applied()
      const options = withoutUndefined({ key, state, newestFirst: true })
      const listed = (await Array.fromAsync(saga.list(options))).map(({ id }) => id)
      if (
        !isDeepStrictEqual(
          listed,
          expected.map(({ id }) => id),
        )
      )
        throw new Violation(
          LISTS_MATCHING_RUNS,
          `${name} lists [${listed}] for the key ${key} and the state ${state}`,
        )
    }
  }
}

export async function purgeAndCheck(dure: Dure, name: string, key: string): Promise<void> {
  const saga = dure.saga(name, never)
  const runs = await Promise.all(
    (await Array.fromAsync(saga.list())).map(({ id }) => saga.get(id).state({ results: true })),
  )
  const { kept } = await saga.purge({ key })
  for (const { id, state, steps, key: own } of runs.filter((run) => run !== undefined)) {
    const refuse = (detail: string): never => {
      throw new Violation(PURGES_OWN_RUNS, `${name}/${id} ${detail}`)
    }
    const isKept = own !== key || kept.some((run) => run.id === id)
    if (isKept !== ((await saga.get(id).state()) !== undefined)) refuse(isKept ? 'is gone' : 'remains')
    if (isKept) continue
    PURGES_OWN_RUNS.applied()
    if (state !== 'done' && state !== 'undone') refuse(`was ${state}`)
    for (const { child, jobs } of steps) {
      const { parent } = (child && (await dure.saga(child.saga, never).get(child.id).state())) ?? {}
      if (parent?.saga === name && parent.id === id) refuse(`left its child ${child!.id}`)
      for await (const job of jobs ? dure.queue(jobs.queue).list() : [])
        if (job.id.startsWith(jobs!.idPrefix!)) refuse(`left its job ${job.id}`)
    }
  }
}
