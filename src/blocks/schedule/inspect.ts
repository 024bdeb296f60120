import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { type RunRecord, readRuns, readSchedule, type ScheduleState } from './schedule-rows.ts'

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

/** Reads a schedule's state and recent runs. Returns undefined if the schedule does not exist. */
export async function inspectSchedule(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<ScheduleSummary | undefined> {
  const state = await readSchedule(store, name, options)
  return state && { ...state, name, runs: await readRuns(store, name, options) }
}
