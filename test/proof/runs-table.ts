import { type FaultKind, faultKinds } from '../../src/proof/chaos/nemesis/cluster-under-test.ts'
import type { TestResults, TestSetup } from '../../src/proof/workloads/run/test-record.ts'

/** One line of the output of `dure test --json`. */
export type Run = TestSetup & TestResults

const BEGIN = '<!-- runs: written by test/proof/write-runs.ts -->'
const END = '<!-- runs end -->'

/** Returns the page with these runs in its table. They replace the existing rows, or are appended to them. */
export function withRuns(page: string, runs: readonly Run[], { keep = false } = {}): string {
  const [before, rest] = page.split(BEGIN)
  const [table, after] = rest?.split(END) ?? []
  if (before === undefined || after === undefined)
    throw new Error(`the page has no place for runs: ${BEGIN} … ${END}`)
  const rows = keep ? `${table}${runs.map(row).join('\n')}\n` : `\n${runsTable(runs)}`
  return `${before}${BEGIN}${rows}${END}${after}`
}

function runsTable(runs: readonly Run[]): string {
  const head = [
    '| workload | verdict | length | acknowledged | unknown | faults injected |',
    '| --- | --- | --- | --- | --- | --- |',
  ]
  return [...head, ...runs.map(row), ''].join('\n')
}

function row({ workload, verdict, durationMs, calls, faults, nodes }: Run): string {
  const acknowledged = Object.entries(calls).map(
    ([f, call]) => `${call.acknowledged.toLocaleString('en')} ${f}`,
  )
  const unknown = Object.values(calls).reduce((sum, call) => sum + call.unknown, 0)
  const struck = faultKinds.flatMap((kind: FaultKind) =>
    faults[kind] === undefined ? [] : [`${faults[kind]} ${kind}`],
  )
  const length = `${Math.round(durationMs / 1_000)} s, ${nodes.length} nodes`
  return `| ${[workload.name, verdict, length, acknowledged.join(', '), unknown, struck.join(', ') || 'none'].join(' | ')} |`
}
