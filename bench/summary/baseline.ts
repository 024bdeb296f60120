import { readFileSync } from 'node:fs'
import { CannotRun } from '../benchmarks/benchmark.ts'
import type { Machine } from '../report/machine.ts'
import { isHigherBetter, type Row, ratioOf } from './row.ts'

/** A ratio may get worse by this share before it is marked. Short runs on an unchanged commit differ too. */
export const TOLERANCE = 0.2

/** The `data` of the summary's report. */
export interface Summary {
  readonly machine: Machine
  readonly mode: string
  readonly seconds: number
  readonly rows: readonly Row[]
}

export interface Change {
  /** The baseline's ratio, or Dure's figure in a row without a peer. */
  readonly before: number
  readonly isWorse: boolean
}

/** Reads the summary from a file that `--output` wrote. */
export function readBaseline(path: string): Summary {
  const advice = 'write one with `npm run bench -- --output FILE`'
  let reports: unknown
  try {
    reports = JSON.parse(readFileSync(path, 'utf8'))?.reports
  } catch (cause) {
    throw new CannotRun(`--baseline ${path} cannot be read as JSON (${cause}); ${advice}`, { cause })
  }
  const data = Array.isArray(reports)
    ? reports.find((report) => report?.benchmark === 'summary')?.data
    : undefined
  if (!Array.isArray(data?.rows) || data.machine === undefined)
    throw new CannotRun(`--baseline ${path} contains no summary; ${advice}`)
  return data
}

/** Compares a row with the same row of the baseline. Returns undefined unless both have a result. */
export function changeOf(row: Row, baseline: Summary): Change | undefined {
  const earlier = baseline.rows.find(({ load, peer }) => load === row.load && peer === row.peer)
  const [now, before] = [comparedValue(row), earlier && comparedValue(earlier)]
  if (now === undefined || before === undefined) return undefined
  if (isHigherBetter(row)) return { before, isWorse: now < before * (1 - TOLERANCE) }
  // A figure close to zero doubles by chance, so the tolerance is at least that share of its target.
  const floor =
    row.peer === undefined && row.target !== undefined && 'figure' in row.target ? row.target.figure : 0
  return { before, isWorse: now > before + Math.max(before, floor) * TOLERANCE }
}

const comparedValue = (row: Row): number | undefined => (row.peer === undefined ? row.dure : ratioOf(row))
