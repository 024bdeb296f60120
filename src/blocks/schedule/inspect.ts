import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { queueRange } from '../lock/waiter.ts'
import { type RunRecord, readRun, readRuns, readSchedule, type ScheduleState } from './schedule-rows.ts'

export interface ScheduleSummary extends ScheduleState {
  readonly name: string
  /** The most recent runs, newest first. */
  readonly runs: readonly RunRecord[]
}

export async function* scheduleNames(
  store: KeyValueStore,
  options?: CallOptions,
  after?: string,
): AsyncGenerator<string> {
  const all = prefixRange(utf8('+schedule\0'))
  const from = after === undefined ? all.from : utf8(`+schedule\0${after}\x01`)
  for await (const { key } of store.range({ ...all, from }, { ...options, valueBytesMax: 0 })) {
    const [, name = '', part] = text(key).split('\0')
    if (part === 'next') yield name
  }
}

export interface ScheduleCheck {
  readonly name: string
  /** How long a run or its retry has been due. It is 0 during a run, unless no process declares the schedule any more. */
  readonly overdueMs: number
  /** Whether the last finished run has failed, the current one is being retried, or a row of the schedule is malformed. */
  readonly hasFailed: boolean
}

/** Finds out for each schedule whether it was missed or has failed. */
export function checkSchedules(
  { store, runtime }: BlockContext,
  options: ReadOptions,
): AsyncIterable<ScheduleCheck> {
  const hasCandidate = async (name: string): Promise<boolean> =>
    (await readPage(store, queueRange('+election', `schedule/${name}`), { ...options, limit: 1 })).length > 0
  return readConcurrently(scheduleNames(store, options), async (name) => {
    try {
      const nowMs = runtime.clock.wallMs()
      const state = await readSchedule(store, name, options)
      const { dueAt = nowMs, retryAt = dueAt, count = 0, begunAt, attempts } = state ?? {}
      const last = count === 0 ? undefined : (await readRun(store, name, count - 1, options)).record
      const isRunning = begunAt !== undefined && (await hasCandidate(name))
      return {
        name,
        overdueMs: isRunning ? 0 : Math.max(0, nowMs - retryAt),
        hasFailed: (attempts?.error ?? last?.error) !== undefined,
      }
    } catch (error) {
      if (hasCode(error, 'corrupt')) return { name, overdueMs: 0, hasFailed: true }
      throw error
    }
  })
}

/** Reads a schedule's state and recent runs. Returns undefined if the schedule does not exist. */
export async function inspectSchedule(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<ScheduleSummary | undefined> {
  const state = await readSchedule(store, name, options)
  return state && { ...state, name, runs: await readRuns(store, name, options) }
}
