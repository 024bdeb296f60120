import { breakerName } from '../../blocks/service/inspect.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable, type Style } from '../../terminal/style.ts'
import { type Column, renderTable } from '../../terminal/table.ts'
import { CALLS_PER_SECOND } from './call-meter.ts'
import type { ServiceFault } from './fault-rows.ts'
import type { FaultReport } from './monkey.ts'

export const describeFault = (fault: ServiceFault): string => {
  switch (fault.kind) {
    case 'kill':
      return 'killed'
    case 'pause':
      return `paused for ${formatDuration(fault.forMs)}`
    case 'slow':
      return `slowed down by ${formatDuration(fault.byMs)} for ${formatDuration(fault.forMs)}`
    default:
      return fault satisfies never
  }
}

/** Explains the reports that follow. */
export const REPORT_LEGEND = `
To see what callers experience, this command calls each service ${CALLS_PER_SECOND} times a second. Each fault gets
a report once its service has recovered, which means that all of its instances respond again:

  CALLS    the calls before the fault, from the fault until the recovery, and just after it
  P99      the time within which 99% of those calls ended
  breaker  a caller's circuit breaker, with the time since the fault began. Open: calls fail at
           once. Half-open: trial calls are sent. Closed: all calls are sent. Dropped: the
           instance that it applied to is no longer registered
  valid    the command of --check has found the data correct; its last line follows
`

const INDENT = ' '.repeat(10)

function breakerLines(breakers: FaultReport['breakers']): string[] {
  if (breakers.length === 0) return ['no circuit breaker changed its state']
  return breakers.map((change) => {
    const state = change.isGone ? 'dropped' : change.state
    const caller = change.by === nodeTime.name ? 'this command' : change.by
    const which = printable(`${breakerName(change)}, in ${caller}`)
    return `breaker ${state} after ${formatDuration(change.afterMs)}: ${which}`
  })
}

function verdictLines(checked: FaultReport['checked'], style: Style): string[] {
  if (checked === undefined) return []
  const word = checked.isValid ? style('good', 'valid') : style('bad', 'invalid')
  return [`${word}: ${printable(checked.said)}`]
}

/** A table of the throughput, failures and latency that callers observed. */
function callLines(seen: FaultReport['seen'], style: Style): string[] {
  const rows = Object.entries(seen).map(([when, { answeredPerSecond, failedShare, p99Ms }]) => {
    const failedPercent = failedShare === 0 ? 0 : Math.max(1, Math.round(failedShare * 100))
    const texts = [when, `${answeredPerSecond.toFixed(0)}/s`, `${failedPercent}%`, formatDuration(p99Ms)]
    return texts.map((text) => ({ text }))
  })
  if (rows.length === 0) return []
  const columns: Column[] = [
    { title: 'CALLS', align: 'left' },
    { title: 'SUCCEEDED', align: 'right' },
    { title: 'FAILED', align: 'right' },
    { title: 'P99', align: 'right' },
  ]
  return renderTable(columns, rows, style).trimEnd().split('\n')
}

/** Renders one fault, followed by what its callers observed. */
export function renderFaultReport(
  { at, victim, fault, recoveredMs, breakers, seen, checked }: FaultReport,
  style: Style,
): string {
  const time = at.toTimeString().slice(0, 8)
  const end =
    recoveredMs === undefined
      ? style('bad', 'not recovered after 2 minutes')
      : style('good', `recovered after ${formatDuration(recoveredMs)}`)
  const line = `${style('quiet', time)}  ${printable(victim.service)} ${describeFault(fault)}: ${end}\n`
  const details = [...callLines(seen, style), ...breakerLines(breakers), ...verdictLines(checked, style)]
  return `${line}${details.map((detail) => `${INDENT}${detail}\n`).join('')}\n`
}
